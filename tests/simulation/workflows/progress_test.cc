#include "tests/simulation/workflows/handler_fixture.h"

namespace penstock::broker::flowsim {
namespace {

using StepProgressTest = HandlerFixture;

TEST_F(StepProgressTest, SuccessorInheritsUnreadSignalsInOrder) {
  const auto spec = FromText<v1::TaskSpec>("queue: 'a' type: 'handler' unique_key { key: 'account' }");
  EnqueueCommand account = EnqueueOf(ticket_, spec);
  account.tasks.front().unique_key = "account";
  Do(account);
  const auto value = [](size_t number) { return std::string(400 + 20 * number, 'x'); };
  task_ = delivered_.back();
  for (size_t number = 0; number < 12; ++number) Signal("deposit", value(number));
  for (size_t number = 0; number < 12; ++number) {
    Send("name: 'wait' signal { name: 'deposit' }");
    EXPECT_EQ(Send("poll { waits: 'wait' }").ended().at(0).result().data(), value(number));
    if (number % 2 == 0) Send("name: 'unfinished' call { type: 'unhandled' }");
    TaskOutcome outcome;
    outcome.enqueue = std::make_shared<std::vector<NewTask>>(account.tasks);
    Report(outcome);
    EXPECT_TRUE(Workflow().unread_signals().empty());
    task_ = delivered_.back();
  }
}

TEST_F(StepProgressTest, RetryKeepsTheEndOfASleep) {
  const int64_t end = Send("name: 'trial' sleep { seconds: 30 }").step().wake_time().seconds();
  End(task_, OutcomeKind::kRejected);
  Pass(9 * kSecond);
  ASSERT_TRUE(Retry().ok());
  EXPECT_EQ(Send("name: 'trial' sleep { seconds: 30 }").step().wake_time().seconds(), end);
}

TEST_F(StepProgressTest, FailedStepDoesNotResetTheAttempts) {
  EnqueueCommand twice = EnqueueOf(ticket_, FromText<v1::TaskSpec>("queue: 'a' type: 'handler'"));
  twice.tasks.front().retry.max_attempts = 2;
  Do(twice);
  task_ = delivered_.back();
  Send("name: 'first' run {}");
  for (int attempt = 0; attempt < 2; ++attempt) {
    Send("name: 'second' run { error { type: 'Down' } }");
    End(task_, OutcomeKind::kFailed);
    Pass(5 * kSecond);
  }
  EXPECT_EQ(StateOf(task_), State::kDead);
  ASSERT_EQ(Workflow().steps_size(), 2);
  EXPECT_EQ(Workflow().steps(1).state(), v1::STEP_STATE_FAILED);
}

TEST_F(StepProgressTest, BreakerCountsASuspensionAfterAStoredStepAsASuccess) {
  auto change = std::make_shared<ThrottleChange>();
  change->circuit_breaker = breaker::Settings{.window = 4};
  ASSERT_TRUE(Do(ThrottleCommand{ticket_, ThrottleVerb::kCreate, "crm", change}).status.ok());
  for (int number = 0; number < 30; ++number) {
    task_ = Enqueue("type: 'handler'");
    ASSERT_EQ(StateOf(task_), State::kRunning);
    Send("name: 'day' sleep { seconds: 86400 }");
    number % 5 == 0 ? End(task_, OutcomeKind::kFailed) : Suspend({"day"});
  }
  task_ = Enqueue("type: 'handler'");
  for (int attempt = 1; attempt <= 4; ++attempt) {
    Send(fmt::format("name: 's' run {{ error {{}} retry_policy {{}} attempt: {} }}", attempt));
  }
  EXPECT_EQ(StateOf(Enqueue("type: 'handler'")), State::kAvailable) << "the attempts of a step count as failures";
}

TEST_F(StepProgressTest, HandlerThatAdvancesBetweenWorkerLossesIsNotQuarantined) {
  for (int loss = 0; loss < 10; ++loss) {
    Send(fmt::format("name: 's{}' run {{}}", loss));
    driver_.Advance(kMinute);
    OpenSessionCommand open;
    open.stream = driver_.NewTicket();
    open.session_id = std::to_string(loss);
    open.queues = {"a"};
    open.types = {{"handler", 0}};
    open.concurrency = 1;
    open.durable_steps = true;
    Do(open);
    SessionInput input;
    input.stream = open.stream;
    input.credit = 1;
    Do(input);
    ASSERT_EQ(StateOf(task_), State::kRunning);
  }
  EXPECT_EQ(delivered_.size(), 11u);
}

TEST_F(StepProgressTest, ReplayReadsLargeResultsInBatches) {
  const std::string result(600'000, 'x');
  driver_.set_check_every(0);
  for (int number = 0; number < 7; ++number) {
    Send(fmt::format("name: 's{}' run {{ result {{ data: '{}' }} follow_ups {{ type: 'mail' }} }}", number, result));
  }
  const v1::ReadStepsResponse first = Read();
  EXPECT_EQ(first.steps(2).result().data(), result);
  EXPECT_TRUE(first.steps(3).result_omitted());
  const v1::ReadStepsResponse second = Read("s3");
  ASSERT_EQ(second.steps_size(), 3);
  EXPECT_EQ(second.steps(2).name(), "s5");
  EXPECT_EQ(second.steps(2).result().data(), result);
  EXPECT_EQ(second.steps(2).follow_ups_size(), 1);
}

TEST_F(StepProgressTest, StepWritesBytesInProportionToItself) {
  const auto contents = [this] {
    std::map<std::string, std::string> records;
    const auto add = [&](std::string_view key, std::string_view value) { return records.emplace(key, value).second; };
    EXPECT_TRUE(driver_.store().Scan(Family::kTasks, "", "\xff", add).ok());
    return records;
  };
  const std::string value(400, 'x');
  driver_.set_check_every(50);
  for (int number = 0; number < 90; ++number) {
    Send(fmt::format("name: 's{}' run {{ result {{ data: '{}' }} }}", number, value));
    Signal("unread", value);
  }
  auto before = contents();
  Send("name: 'last' run { result { data: '" + value + "' } }");
  size_t changed = 0;
  for (const auto& [key, record] : contents()) changed += before[key] != record ? record.size() : 0;
  EXPECT_GT(changed, value.size());
  EXPECT_LT(changed, 2 * value.size());
  const std::string shown = Workflow().SerializeAsString();
  driver_.Crash();
  EXPECT_EQ(Workflow().SerializeAsString(), shown);
}

}  // namespace
}  // namespace penstock::broker::flowsim
