// The calls of Client that take the uid of an outbox row. tests/languages/cases/many_tasks.yaml covers waits.

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/fake_client.h"
#include "gtest/gtest.h"
#include "worker/testing/test_queue.h"

namespace penstock {
namespace {

class Uids : public ::testing::Test {
 protected:
  // Acts as the relay.
  TaskId Relay(NewTask task) {
    const SourceCursor cursor{.queue = "q", .name = "outbox", .uids = {uid_}};
    return client_.AdvanceCursor(cursor, {std::move(task)}).value().results.at(0).id;
  }

  const std::unique_ptr<TestQueue> queue_ = TestQueue::Create().value();
  Client& client_ = queue_->client();
  const std::string uid_ = "5B1C3C1E-8A54-4F0B-9D3E-0C9F6A2F7D11";
};

TEST_F(Uids, EveryCallTakesAUid) {
  const TaskId id = Relay({"q", "t", "", {.delay = absl::Hours(1)}});
  EXPECT_EQ(client_.ExplainTask(uid_).value().state, TaskState::kScheduled);
  EXPECT_EQ(client_.UpdateTask(uid_, {.priority = 9}).value().revision, 1U);
  EXPECT_EQ(client_.RetryTask(uid_), absl::OkStatus());
  EXPECT_EQ(client_.GetTask(uid_).value().state, TaskState::kAvailable);
  EXPECT_EQ(client_.ListTaskLogLines(uid_).status(), absl::OkStatus());
  EXPECT_EQ(client_.ResultLink(uid_, absl::Hours(1)).status(), client_.ResultLink(id, absl::Hours(1)).status());
  EXPECT_EQ(client_.StreamLink(uid_, absl::Hours(1)).status(), client_.StreamLink(id, absl::Hours(1)).status());

  EXPECT_EQ(client_.SignalTask(uid_, "empty").value(), id);
  EXPECT_EQ(client_.SignalTask(uid_, "text", "yes").value(), id);
  EXPECT_EQ(client_.SignalTask(uid_, "raw", {"1", "application/json"}).value(), id);
  EXPECT_EQ(client_.GetWorkflow(uid_).value().unread_signals.size(), 3U);
  EXPECT_EQ(client_.GetWorkflowWithValues(uid_, "raw").value().unread_signals.at(0).value.value().data, "1");
  EXPECT_EQ(client_.RetryWorkflow(uid_).code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_TRUE(client_.ListTasks({.queue = "q", .parent = uid_}).value().tasks.empty());

  EXPECT_TRUE(client_.CancelTask(uid_).value());
  EXPECT_NE(client_.RerunTask(uid_).value(), id);
  EXPECT_EQ(client_.DeleteTaskById(uid_, {.dry_run = true}).value().deleted, 1U);
  EXPECT_EQ(client_.DeleteTask(uid_), absl::OkStatus());
  EXPECT_TRUE(absl::IsNotFound(client_.GetTask(id).status()));
}

TEST_F(Uids, StreamAndForcedCancellationMayPrecedeTheRelay) {
  EXPECT_TRUE(client_.ForceCancelTask(uid_).value());
  std::vector<TaskState> ends;
  const auto visit = [&ends](const TaskStreamEvent& event) {
    ends.push_back(event.task->state);
    return absl::OkStatus();
  };
  EXPECT_EQ(client_.Stream(uid_, visit, {.stored_only = true}), absl::OkStatus());
  Relay({"q", "t"});
  EXPECT_EQ(client_.Stream(uid_, visit), absl::OkStatus());
  EXPECT_EQ(ends, std::vector<TaskState>{TaskState::kCancelled});
}

TEST_F(Uids, FakeClientTakesOnlyIdsAsText) {
  FakeClient fake;
  const TaskId id = fake.Enqueue("q", "t", "").value();
  EXPECT_TRUE(absl::IsUnimplemented(fake.DeleteTask(uid_)));
  EXPECT_EQ(fake.DeleteTask(id.ToString()), absl::OkStatus());
}

}  // namespace
}  // namespace penstock
