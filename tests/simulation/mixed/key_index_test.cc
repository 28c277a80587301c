#include <string>
#include <vector>

#include "broker/storage/identifiers.h"
#include "broker/storage/keys.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class KeyIndexTest : public SessionFixture {
 protected:
  TaskId EnqueueWithKey(const std::string& key, const std::string& options = "") {
    return Enqueue("unique_key { key: '" + key + "' }" + options);
  }
  TaskId Resolve(const std::string& key) {
    return std::get<ResolveKeyReply>(Do(ResolveKeyCommand{{}, "q", key}).value).task;
  }

  std::vector<std::string> StoredEntries() {
    std::vector<std::string> entries;
    const auto visit = [&](std::string_view key, std::string_view) { return !entries.emplace_back(key).empty(); };
    EXPECT_EQ(driver_.store().Scan(Family::kIndex, keys_.First('I'), keys_.Past('I'), visit), absl::OkStatus());
    return entries;
  }

  void RestartWithoutIndex() {
    CommitBatch batch;
    for (const std::string& entry : StoredEntries()) batch.Delete(Family::kIndex, entry);
    batch.Delete(Family::kMeta, keys_.KeyIndexProgress());
    ASSERT_EQ(driver_.store().Commit(batch, true), absl::OkStatus());
    driver_.Crash();
  }

  const Keys keys_{0};
};

TEST_F(KeyIndexTest, IdentifiersAreFoundAfterAPayloadOfAnySize) {
  for (const char* text :
       {"unique_key { key: 'u' }", "tags: ['a', 'b']", "key: 'k'", "group: 'g'", "parent { step: 's' }"}) {
    for (const size_t size : {0u, 1u, 127u, 128u, 300u, 16'383u, 16'384u}) {
      auto spec = FromText<v1::TaskSpec>(std::string("queue: 'q' type: 't' content_type: 'c'") + text);
      spec.set_payload(std::string(size, '\x1a'));
      EXPECT_TRUE(MayHaveIdentifiers(spec.SerializeAsString())) << text << size;
      spec.set_priority(1);
      (*spec.mutable_headers())["secret"] = "s";
      std::string identifiers;
      AppendIdentifiers(spec.SerializeAsString(), &identifiers);
      EXPECT_EQ(identifiers, FromText<v1::TaskSpec>(text).SerializeAsString());
    }
  }
}

TEST_F(KeyIndexTest, RepairRebuildsTheEntriesAndRetentionEndsThem) {
  Complete(EnqueueWithKey("unretained", "result_retention {}"));
  Complete(EnqueueWithKey("completed"));
  Send(Outcome(EnqueueWithKey("dead"), OutcomeKind::kRejected));
  Do(CancelTaskCommand{{}, EnqueueWithKey("cancelled", "type: 'idle'"), ""});
  EnqueueWithKey("purged", "type: 'idle'");
  const std::vector<std::string> entries = StoredEntries();
  EXPECT_EQ(entries.size(), 4u);
  Repair();
  EXPECT_EQ(StoredEntries(), entries);
  Complete(EnqueueWithKey("later"));
  Do(QueueCommand{{}, QueueVerb::kPurge, "q", {}});
  Advance(400 * kDay);
  EXPECT_EQ(StoredEntries().size(), 0u);
}

TEST_F(KeyIndexTest, BackfillResumesAfterCrashesWhileTasksEnd) {
  const TaskId completed = EnqueueWithKey("completed");
  Complete(completed);
  Tasks tasks;
  const std::string fills_a_step = "type: 'idle' payload: '" + std::string(300'000, 'x') + "'";
  for (int i = 0; i < 10; ++i) tasks.push_back(EnqueueWithKey(std::to_string(i), fills_a_step));
  RestartWithoutIndex();
  const auto step = [&](Command command) {
    const absl::Status status = driver_.Step(std::move(command)).replies.at(0).status;
    driver_.Crash();
    return status.code();
  };
  EXPECT_EQ(step(ResolveKeyCommand{{}, "q", "completed"}), absl::StatusCode::kUnavailable);
  EXPECT_EQ(step(ResolveKeyCommand{{}, "q", "9"}), absl::StatusCode::kOk);
  EXPECT_EQ(step(CancelTaskCommand{{}, tasks[9], ""}), absl::StatusCode::kOk);
  EXPECT_EQ(StoredEntries().size(), 7u);  // one block for each command and each start
  for (size_t block = 0; block < tasks.size(); ++block) Advance(0);
  EXPECT_EQ(Resolve("completed"), completed);
  EXPECT_EQ(Resolve("9"), tasks[9]);
}

TEST_F(KeyIndexTest, VerifyReportsMissingAndStaleEntries) {
  const TaskId task = EnqueueWithKey("k");
  Complete(task);
  CommitBatch batch;
  batch.Delete(Family::kIndex, StoredEntries().at(0));
  batch.Put(Family::kIndex, keys_.KeyIndex(0, 0, QueueId(1), task), "");
  ASSERT_EQ(driver_.store().Commit(batch, true), absl::OkStatus());
  EXPECT_EQ(driver_.Recount(), "the key index has a stale entry for " + task.ToString() + "\ntask " + task.ToString() +
                                   " is missing from the key index\n");
}

}  // namespace
}  // namespace penstock::broker::mixed
