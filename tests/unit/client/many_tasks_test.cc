// EnqueueAll, WaitAll and EnqueueAllIn. tests/languages/cases/many_tasks.yaml has the rules that all libraries share.

#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "client/fake_client.h"
#include "client/many/enqueue_all.h"
#include "client/outbox/enqueue.h"
#include "client/typed/task_definition.h"
#include "common/clock.h"
#include "common/status_details.h"
#include "gtest/gtest.h"
#include "worker/testing/test_queue.h"

namespace penstock {
namespace {

std::vector<NewTask> NumberedTasks(size_t count) {
  std::vector<NewTask> tasks;
  for (size_t i = 0; i < count; ++i) tasks.push_back({"q", "t", std::to_string(i)});
  return tasks;
}

TEST(EnqueueAll, HalvesARejectedRequestAndAppliesMiddlewareOnce) {
  size_t calls = 0;
  FakeClient client({[&calls](NewTask&) {
    ++calls;
    return absl::OkStatus();
  }});
  ASSERT_TRUE(client.Queues().Create("closed", {}).ok());
  ASSERT_TRUE(client.Queues().Drain("closed").ok());
  std::vector<NewTask> tasks = NumberedTasks(2'500);
  tasks[1'234].queue = "closed";
  const EnqueueAllResult result = client.EnqueueAll(tasks);
  EXPECT_EQ(result.status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_TRUE(std::string(result.status.message()).starts_with("1234 tasks are stored; tasks[1234] failed: "));
  ASSERT_EQ(result.stored.size(), 1'234U);
  EXPECT_EQ(result.unknown, 0U);
  EXPECT_EQ(client.Enqueued().back().id, result.stored.back().id);
  EXPECT_EQ(client.Enqueued().back().task.payload, "1233");
  EXPECT_EQ(calls, 2'000U) << "it reads only as far as the failed request";
}

TEST(EnqueueAll, StoresTheTasksBeforeAnInvalidOneOrAnException) {
  FakeClient client;
  std::vector<NewTask> tasks = NumberedTasks(5);
  tasks[3].options.priority = 10;
  const EnqueueAllResult invalid = client.EnqueueAll(tasks);
  EXPECT_EQ(FieldOf(invalid.status), "priority");
  EXPECT_EQ(invalid.stored.size(), 3U);

  size_t next = 0;
  const EnqueueAllResult thrown = client.EnqueueAll([&]() -> std::optional<NewTask> {
    if (next == 2) throw std::runtime_error("the cursor broke");
    return tasks[next++];
  });
  EXPECT_EQ(thrown.status, absl::UnknownError("2 tasks are stored; tasks[2] failed: the cursor broke"));
  EXPECT_EQ(client.Enqueued().size(), 5U);
}

TEST(EnqueueAll, RequestWithoutAResponseIsReportedAndNotRepeated) {
  FakeClient client;
  std::vector<size_t> sizes;
  const auto enqueue = [&](std::vector<NewTask> tasks) -> absl::StatusOr<std::vector<EnqueueResult>> {
    sizes.push_back(tasks.size());
    if (sizes.size() > 1) return absl::DeadlineExceededError("the outcome is unknown");
    return client.EnqueueMany(std::move(tasks));
  };
  const auto endless = [] { return std::optional<NewTask>(NewTask{"q", "t", std::string(100'000, 'x')}); };
  const EnqueueAllResult result = many_tasks::EnqueueAll(client, {}, endless, enqueue);
  EXPECT_EQ(sizes, (std::vector<size_t>{10, 10})) << "a request has at most 1 MiB";
  EXPECT_EQ(result.stored.size(), 10U);
  EXPECT_EQ(result.unknown, 10U);
}

TEST(WaitAll, ReturnsMoreTasksThanOneRequestHolds) {
  const auto queue = TestQueue::Create().value();
  const EnqueueAllResult enqueued = queue->client().EnqueueAll(NumberedTasks(1'100));
  ASSERT_EQ(enqueued.status, absl::OkStatus());
  EXPECT_TRUE(absl::IsDeadlineExceeded(queue->client().WaitAll<void>(enqueued.stored, absl::ZeroDuration()).status()));
  Worker worker({.queues = {"q"}});
  worker.RegisterRaw("t", [](TaskContext&, std::string_view payload) { return Outcome::Done(std::string(payload)); });
  ASSERT_EQ(queue->RunUntilIdle(worker), absl::OkStatus());
  const auto results = queue->client().WaitAll<std::string>(enqueued.stored, absl::ZeroDuration()).value();
  ASSERT_EQ(results.size(), 1'100U);
  for (size_t i = 0; i < results.size(); ++i) EXPECT_EQ(results[i].value(), std::to_string(i));
}

TEST(WaitAll, FakeClientWaitsAndListsAGroupAcrossQueues) {
  FakeClient client;
  const TaskId older = client.Enqueue("a", "t", "", {.group = "acme"}).value();
  ASSERT_TRUE(client.Enqueue("a", "t", "").ok());
  const TaskId newer = client.Enqueue("b", "t", "", {.group = "acme"}).value();
  const TaskPage first = client.ListTasks({.group = "acme"}, 1).value();
  EXPECT_EQ(first.tasks.at(0).id, newer);
  EXPECT_EQ(client.ListTasks({.group = "acme"}, 1, first.next_page_token).value().tasks.at(0).id, older);

  client.Complete(older, "done");
  EXPECT_TRUE(absl::IsDeadlineExceeded(client.WaitAll<void>({older, newer}, absl::ZeroDuration()).status()));
  client.Kill(newer, "broken");
  const auto results = client.WaitAll<std::string>({older, newer}, absl::ZeroDuration()).value();
  EXPECT_EQ(results.at(0).value(), "done");
  EXPECT_TRUE(absl::IsAborted(results.at(1).status()));
}

class EnqueueAllIn : public ::testing::Test {
 protected:
  absl::Status Record(const outbox::InsertMany& insert) {
    statements_.push_back(insert.statement);
    counts_.push_back(insert.rows.size());
    rows_.insert(rows_.end(), insert.rows.begin(), insert.rows.end());
    return absl::OkStatus();
  }

  outbox::Transaction tx_{.execute_many = [this](const outbox::InsertMany& insert) { return Record(insert); }};
  std::vector<std::string> statements_;
  std::vector<size_t> counts_;
  std::vector<outbox::Insert> rows_;
};

TEST_F(EnqueueAllIn, SplitsStatementsAndReturnsVersion7UidsInOrder) {
  const int64_t before = absl::ToUnixMillis(WallNow());
  const std::vector<std::string> uids = outbox::EnqueueAllIn(tx_, NumberedTasks(1'002)).value();
  EXPECT_EQ(counts_, (std::vector<size_t>{1'000, 2}));
  EXPECT_TRUE(statements_.at(1).ends_with("VALUES ($1, $2, $3, $4, $5), ($6, $7, $8, $9, $10)")) << statements_.at(1);
  EXPECT_EQ(rows_.at(1'001).payload, "1001");
  EXPECT_EQ(rows_.at(1'001).uid, uids.at(1'001));
  EXPECT_EQ(uids[0].at(14), '7');
  EXPECT_GE(std::stoll(uids[0].substr(0, 8) + uids[0].substr(9, 4), nullptr, 16), before);

  counts_.clear();
  tx_.dialect = outbox::Dialect::kSqlite;
  std::vector<NewTask> tasks = NumberedTasks(202);
  tasks[200].payload = tasks[201].payload = std::string(600'000, 'x');
  ASSERT_TRUE(outbox::EnqueueAllIn(tx_, tasks).ok());
  EXPECT_EQ(counts_, (std::vector<size_t>{199, 2, 1}));
}

TEST_F(EnqueueAllIn, TakesTypedTasks) {
  const TaskDefinition<std::string> definition("q", "t");
  ASSERT_TRUE(outbox::EnqueueAllIn(tx_, std::vector{definition.With("a"), definition.With("b")}).ok());
  EXPECT_EQ(rows_.size(), 2U);
}

TEST_F(EnqueueAllIn, ValidatesAllTasksAndUploadsBeforeTheFirstInsert) {
  std::vector<NewTask> tasks = NumberedTasks(1'001);
  tasks.back().options.files["a.csv"] = FileSource::Bytes("x");
  EXPECT_EQ(FieldOf(outbox::EnqueueAllIn(tx_, tasks).status()), "files");
  EXPECT_TRUE(rows_.empty());
  FakeClient client;
  tx_.client = &client;
  ASSERT_TRUE(outbox::EnqueueAllIn(tx_, tasks).ok());
  EXPECT_NE(rows_.back().options.find(R"("fileId":")"), std::string::npos) << rows_.back().options;
}

}  // namespace
}  // namespace penstock
