// Combinations of features that the simulation reaches rarely, or that its invariants cannot judge.

#include <memory>
#include <string>
#include <utility>

#include "broker/api/tasks/update_task.h"
#include "broker/model/isolation.h"
#include "google/protobuf/text_format.h"
#include "gtest/gtest.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/mixed/census.h"
#include "tests/support/core_driver.h"

namespace penstock::broker::mixed {
namespace {

// Tasks have the type "t" and the queue "q". The store is audited after every commit.
class CombinationTest : public ::testing::Test {
 protected:
  CombinationTest() { driver_.set_check_every(1); }

  template <class Message>
  static Message FromText(const std::string& text) {
    Message message;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
    return message;
  }

  template <class CommandType>
  Reply Do(CommandType command) {
    command.ticket = driver_.NewTicket();
    Reply reply = driver_.Step(std::move(command)).replies.at(0);
    EXPECT_EQ(reply.status, absl::OkStatus());
    return reply;
  }

  TaskId Enqueue(const std::string& options = "") {
    const auto request = FromText<v1::EnqueueRequest>("task { queue: 'q' type: 't' " + options + " }");
    const Reply reply = Do(ToCommand(request, ApiLimits(), driver_.now().wall).value().command);
    return std::get<EnqueueReply>(reply.value).results.at(0).task;
  }

  void Update(TaskId task, const std::string& field, const std::string& value) {
    const auto request = FromText<v1::UpdateTaskRequest>("spec { " + field + ": " + value + " }");
    UpdateTaskCommand update =
        ToCommand(request, {field}, Get(task).spec, ApiLimits(), driver_.now().wall).value().command;
    update.task = task;
    Do(update);
  }

  void AddDeadLetterQueue() {
    QueueSettingsChange route;
    route.dead_letter_queue = "failed";
    Do(QueueCommand{{}, QueueVerb::kCreate, "failed", {}});
    Do(QueueCommand{{}, QueueVerb::kCreate, "q", route});
  }

  // Leases one task for a second.
  Delivery Poll(bool sqs, const std::string& queue = "q") {
    pull::PollCommand poll;
    poll.poller.queues = {queue};
    poll.poller.sqs = sqs;
    poll.poller.durable_steps = !sqs;
    poll.duration = kSecond;
    return std::get<pull::PollReply>(Do(poll).value).tasks.at(0).delivery;
  }

  Delivery ReceiveAndLetExpire() {
    Delivery delivery = Poll(/*sqs=*/true);
    driver_.Advance(kSecond);
    return delivery;
  }

  // Two workers in a row get the task and disappear.
  void MakeSuspect(TaskId task) {
    for (int i = 0; i < 2; ++i) {
      OpenSessionCommand open;
      SessionInput input;
      input.stream = open.stream = driver_.NewTicket();
      input.credit = 1;
      open.session_id = "session";
      open.queues = {"q"};
      open.types = {{"t", 0}};
      driver_.Step({open, input});
      driver_.Advance(kMinute);
    }
    ASSERT_TRUE(Isolated(task));
  }

  // Leases the task, and gives it a running child.
  void StartChild(TaskId task) {
    const auto call = FromText<v1::ApplyStepRequest>("name: 'child' call { queue: 'children' type: 't' }");
    Do(ApplyStepCommand{{}, task, Poll(/*sqs=*/false).token, std::make_shared<v1::ApplyStepRequest>(call)});
    const Delivery child = Poll(/*sqs=*/false, "children");
    Do(pull::ReportCommand{{}, "children", {{child.task, child.token, kMinute}}, nullptr});
  }

  CensusTask Get(TaskId task) { return TakeCensus(driver_.options(), driver_.store()).value().tasks.at(task); }
  bool Isolated(TaskId task) { return IsSuspect(TypeId(Get(task).record.type_id())); }

  CoreDriver driver_;
};

TEST_F(CombinationTest, MessageHiddenPastItsLifeTimeoutReleasesItsUniqueKey) {
  const TaskId task = Enqueue("unique_key { key: 'u' } life_timeout { seconds: 60 }");
  Do(pull::ReceiptsCommand{{}, "q", false, {{task, ReceiveAndLetExpire().token, kHour}}});
  EXPECT_EQ(Get(task).state, State::kDead);
  EXPECT_NE(Enqueue("unique_key { key: 'u' }"), task);
}

TEST_F(CombinationTest, MessageDeletedWithAnOldReceiptReleasesItsUniqueKey) {
  const TaskId task = Enqueue("unique_key { key: 'u' }");
  Do(pull::ReceiptsCommand{{}, "q", false, {{task, ReceiveAndLetExpire().token}}});
  EXPECT_EQ(Get(task).state, State::kCompleted);
  EXPECT_NE(Enqueue("unique_key { key: 'u' }"), task);
}

TEST_F(CombinationTest, MessageDeletedWithAnOldReceiptLeavesItsCacheEntryEmpty) {
  const auto entry = [&] { return TakeCensus(driver_.options(), driver_.store()).value().cache.at(0); };
  const TaskId task = Enqueue("cache { ttl { seconds: 60 } }");
  const FencingToken token = ReceiveAndLetExpire().token;
  ASSERT_EQ(entry().pending_task_id(), task.value());
  Do(pull::ReceiptsCommand{{}, "q", false, {{task, token}}});
  EXPECT_EQ(entry().pending_task_id(), 0u);
  EXPECT_FALSE(entry().has_result());
}

TEST_F(CombinationTest, StoredStepClearsSuspicion) {
  const TaskId task = Enqueue();
  MakeSuspect(task);
  const auto step = FromText<v1::ApplyStepRequest>("name: 's' run { result {} }");
  Do(ApplyStepCommand{{}, task, Poll(/*sqs=*/false).token, std::make_shared<v1::ApplyStepRequest>(step)});
  EXPECT_EQ(Get(task).record.lost_runs(), 0u);
}

TEST_F(CombinationTest, UpdateClearsSuspicion) {
  const TaskId task = Enqueue();
  MakeSuspect(task);
  Update(task, "priority", "1");
  EXPECT_EQ(Get(task).record.lost_runs(), 0u);
}

TEST_F(CombinationTest, ExpiredLeaseKeepsSuspicionUntilTheRedrive) {
  const TaskId task = Enqueue("retry_policy { max_attempts: 1 }");
  MakeSuspect(task);
  ReceiveAndLetExpire();
  EXPECT_EQ(Get(task).record.lost_runs(), 2u);
  Do(RetryTaskCommand{{}, task});
  EXPECT_EQ(Get(task).record.lost_runs(), 0u);
}

TEST_F(CombinationTest, DeadLetteringClearsSuspicion) {
  AddDeadLetterQueue();
  const TaskId task = Enqueue("retry_policy { max_attempts: 1 }");
  MakeSuspect(task);
  ReceiveAndLetExpire();
  EXPECT_EQ(Get(task).queue, "failed");
  EXPECT_EQ(Get(task).record.lost_runs(), 0u);
}

TEST_F(CombinationTest, MessageStaysDeadIfItsDeadLetterQueueIsDraining) {
  AddDeadLetterQueue();
  Do(QueueCommand{{}, QueueVerb::kDrain, "failed", {}});
  const TaskId task = Enqueue("retry_policy { max_attempts: 1 }");
  ReceiveAndLetExpire();
  EXPECT_EQ(Get(task).state, State::kDead);
}

TEST_F(CombinationTest, TaskThatTimesOutInItsLastAttemptIsNotDeadLettered) {
  AddDeadLetterQueue();
  const TaskId task = Enqueue("retry_policy { max_attempts: 1 } life_timeout { seconds: 1 }");
  Poll(/*sqs=*/false);
  driver_.Advance(kSecond);
  EXPECT_EQ(Get(task).queue, "q");
  EXPECT_EQ(Get(task).record.dead_reason(), v1::DEAD_REASON_TIMED_OUT);
}

TEST_F(CombinationTest, CallbackCompletesWithAFollowUpTaskInADrainingQueue) {
  const TaskId task = Enqueue();
  auto input = std::make_shared<SessionInput>();
  TaskOutcome& outcome = input->outcomes.emplace_back();
  outcome.task = task;
  outcome.token = Poll(/*sqs=*/false).token;
  Do(OpenCallbackCommand{{}, task, outcome.token, kMinute, 7});
  Do(FinishCallbackCommand{{}, task, 7, FinishCallbackCommand::Kind::kComplete, "rendered", "", {1, 1}});
  Do(QueueCommand{{}, QueueVerb::kDrain, "q", {}});
  NewTask follow_up;
  follow_up.queue = "q";
  follow_up.type = "t";
  outcome.enqueue = std::make_shared<std::vector<NewTask>>(1, follow_up);
  Do(pull::ReportCommand{{}, "q", {}, input});
  EXPECT_EQ(Get(task).result, "rendered");
}

TEST_F(CombinationTest, UniqueKeyMovesWithItsTask) {
  const TaskId task = Enqueue("unique_key { key: 'u' }");
  Update(task, "queue", "'other'");
  EXPECT_NE(Enqueue("unique_key { key: 'u' }"), task);
}

TEST_F(CombinationTest, RedriveOfAQueueSkipsTheChildOfADeletedWorkflow) {
  const auto graph = FromText<v1::EnqueueRequest>(R"(task { queue: 'graphs' workflow { name: 'g'
      steps { name: 's' task { queue: 'q' type: 't' retry_policy { max_attempts: 1 } } } } })");
  const Reply reply = Do(ToCommand(graph, ApiLimits(), driver_.now().wall).value().command);
  const TaskId child = ReceiveAndLetExpire().task;
  Do(DeleteTaskCommand{{}, std::get<EnqueueReply>(reply.value).results.at(0).task});
  const TaskId plain = Enqueue("retry_policy { max_attempts: 1 }");
  ReceiveAndLetExpire();
  Do(DeadTasksCommand{{}, DeadVerb::kRedrive, "q", "", /*limit=*/1});
  EXPECT_EQ(Get(child).state, State::kDead);
  EXPECT_EQ(Get(plain).state, State::kAvailable);
}

TEST_F(CombinationTest, CancelledSuspectWaitsForItsChildWithoutIsolation) {
  for (const bool running : {true, false}) {
    const TaskId task = Enqueue();
    MakeSuspect(task);
    StartChild(task);
    if (!running) driver_.Advance(kSecond);
    Do(CancelTaskCommand{{}, task, ""});
    driver_.Advance(kSecond);
    EXPECT_EQ(Get(task).state, State::kBlocked);
    EXPECT_FALSE(Isolated(task));
  }
}

TEST_F(CombinationTest, LeaseThatExpiresDuringAnOutageUsesNoAttempt) {
  auto throttle = std::make_shared<ThrottleChange>();
  throttle->circuit_breaker = breaker::Settings{.window = 1, .open_for = kSecond, .max_open_for = kSecond};
  Do(ThrottleCommand{{}, ThrottleVerb::kCreate, "breaker", throttle});
  const TaskId task = Enqueue("retry_policy { max_attempts: 2 }");
  for (int i = 0; i < 3; ++i) {
    Poll(/*sqs=*/false);  // an SQS message could be received any number of times anyway
    driver_.Advance(kSecond);
    ASSERT_NE(Get(task).state, State::kDead);
    driver_.Advance(kMinute);
  }
}

}  // namespace
}  // namespace penstock::broker::mixed
