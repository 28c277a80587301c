// The type and the group are part of a unique key.

#include <optional>
#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class KeyScopeTest : public SessionFixture {
 protected:
  TaskId EnqueueIn(const std::string& type, const std::string& group, const std::string& unique = "") {
    return Enqueue("type: '" + type + "' group: '" + group + "' unique_key { key: 'u' " + unique + " }");
  }

  absl::StatusOr<TaskId> Find(const std::string& type = "", std::optional<std::string> group = {}) {
    const Reply reply = Apply(ResolveKeyCommand{{}, "q", "u", 0, {type, std::move(group)}}).replies.at(0);
    if (!reply.status.ok()) return reply.status;
    return std::get<ResolveKeyReply>(reply.value).task;
  }

  absl::Status Regroup(TaskId task, const std::string& group) {
    const EnqueueCommand changed = MakeEnqueue("type: 'idle' group: '" + group + "' unique_key { key: 'u' }");
    return Apply(UpdateTaskCommand{{}, task, 0, changed.tasks.at(0), true, changed.keepalive}).replies.at(0).status;
  }
};

TEST_F(KeyScopeTest, EveryPolicyDeduplicatesWithinATypeAndAGroup) {
  for (const char* unique : {"", "conflict: UNIQUE_CONFLICT_REPLACE", "conflict: UNIQUE_CONFLICT_DEBOUNCE",
                             "scope: UNIQUE_SCOPE_WAITING", "window { seconds: 60 }"}) {
    const auto enqueue_all = [&] {
      return Tasks{EnqueueIn("ship", "", unique), EnqueueIn("ship", "acme", unique),
                   EnqueueIn("ship", "initech", unique), EnqueueIn("invoice", "acme", unique)};
    };
    const Tasks tasks = enqueue_all();
    EXPECT_EQ(GetQueue().counters.available, tasks.size()) << unique;
    Restart();
    EXPECT_EQ(enqueue_all(), tasks) << unique;
    for (const TaskId task : tasks) Do(DeleteTaskCommand{{}, task});
  }
}

TEST_F(KeyScopeTest, RepairKeepsTheScopes) {
  const Tasks tasks = {EnqueueIn("idle", "acme"), EnqueueIn("idle", "initech")};
  Repair();
  EXPECT_EQ((Tasks{EnqueueIn("idle", "acme"), EnqueueIn("idle", "initech")}), tasks);
  EXPECT_EQ(Find("", "acme").value(), tasks[0]);
}

TEST_F(KeyScopeTest, LookupFailsUnlessOneTypeAndGroupIsLeft) {
  const TaskId acme = EnqueueIn("t", "acme");
  EXPECT_EQ(Find().value(), acme);
  const TaskId nobody = EnqueueIn("t", "");
  const TaskId other = EnqueueIn("idle", "acme");
  const auto check = [&] {
    EXPECT_THAT(std::string(Find().status().message()), ::testing::HasSubstr("type t in group acme"));
    EXPECT_TRUE(absl::IsFailedPrecondition(Find("t").status()));
    EXPECT_TRUE(absl::IsFailedPrecondition(Find("", "acme").status()));
    EXPECT_EQ(Find("t", "acme").value(), acme);
    EXPECT_EQ(Find("", "").value(), nobody);
    EXPECT_EQ(Find("idle").value(), other);
    EXPECT_TRUE(absl::IsNotFound(Find("t", "initech").status()));
  };
  check();
  // Otherwise, one tenant would get the result of the other, whose task is the last one left.
  Complete(acme);
  check();
  Complete(nobody);
  check();
}

TEST_F(KeyScopeTest, UpdateOfTheGroupTakesTheKeyAlong) {
  const TaskId task = EnqueueIn("idle", "acme");
  EnqueueIn("idle", "initech");
  EXPECT_TRUE(absl::IsFailedPrecondition(Regroup(task, "initech")));
  EXPECT_EQ(Regroup(task, "hooli"), absl::OkStatus());
  EXPECT_EQ(EnqueueIn("idle", "hooli"), task);
  EXPECT_NE(EnqueueIn("idle", "acme"), task);
}

TEST_F(KeyScopeTest, TaskKeepsItsKeyWhenTheClockIsSet) {
  const std::string run_time = std::to_string(driver_.now().wall / kSecond + 100 * 86'400);
  const TaskId task = Enqueue("group: 'acme' unique_key { key: 'u' } run_time { seconds: " + run_time + " }");
  driver_.MoveWallClock(kDay);
  for (int minute = 0; minute < 30; ++minute) Advance(kMinute);
  EXPECT_GT(Get(task).record.revision(), 0u);
  EXPECT_EQ(EnqueueIn("t", "acme"), task);
  Do(CancelTaskCommand{{}, task, ""});
  EXPECT_EQ(Find("t", "acme").value(), task);
}

TEST_F(KeyScopeTest, ErasureByKeySparesOtherGroups) {
  EnqueueIn("idle", "acme");
  const TaskId spared = EnqueueIn("idle", "initech");
  Do(erasure::EraseCommand{.ticket = {}, .queue = "q", .unique_key = "u", .scope = {"", "acme"}});
  EXPECT_EQ(Find().value(), spared);
}

TEST_F(KeyScopeTest, FifoKeyKeepsItsOrderAcrossGroups) {
  const TaskId first = Enqueue("key: 'k' group: 'acme'");
  const TaskId second = Enqueue("key: 'k' group: 'initech'");
  EXPECT_EQ(Delivered(), Tasks{first});
  Complete(first);
  EXPECT_EQ(Delivered(), Tasks{second});
}

}  // namespace
}  // namespace penstock::broker::mixed
