// Random pull workers and SQS consumers on the real core, with crashes. PENSTOCK_SEEDS=N runs N seeds.

#include <algorithm>
#include <random>

#include "gtest/gtest.h"
#include "tests/simulation/pull/oracle.h"
#include "tests/support/core_driver.h"
#include "tests/support/seeds.h"

namespace penstock::broker::pullsim {
namespace {

CoreOptions PullOptions(uint32_t seed) {
  CoreOptions options;
  options.queue_defaults.retry_policy.max_attempts = kMaxAttempts;
  options.queue_defaults.run_timeout = kRunTimeout;
  options.checkpoint_bytes = 2'000;
  options.checkpoint_piece_bytes = 200;
  if (seed % 3 == 0) options.young_bytes = 0;
  return options;
}

class PullWorld {
 public:
  PullWorld(uint32_t seed, std::set<std::string>& covered)
      : random_(seed), driver_(PullOptions(seed)), oracle_(covered) {
    driver_.set_check_every(5);
    Commit({Manage(QueueVerb::kCreate, "standard"), Manage(QueueVerb::kCreate, "fifo")});
  }

  void Step() {
    std::vector<Command> commands;
    for (uint32_t count = 1 + Below(3); count > 0; --count) commands.push_back(AnyCommand());
    if (Below(30) == 0) {
      driver_.Step(commands, /*keep_in_flight=*/true);
      driver_.Crash();
      oracle_.Restart();
    } else {
      Commit(commands);
    }
    if (Below(4) != 0) return;
    const Effects effects = driver_.Advance(Below(30) == 0 ? 2 * kMinute : kSecond, 1);
    oracle_.Check({}, effects, driver_.now().wall);
  }

 private:
  uint32_t Below(size_t limit) { return static_cast<uint32_t>(random_() % limit); }
  void Commit(const std::vector<Command>& commands) {
    oracle_.Check(commands, driver_.Step(commands), driver_.now().wall);
  }

  Command AnyCommand() {
    const std::string_view queue = Below(2) == 0 ? "standard" : "fifo";
    const uint32_t choice = Below(100);
    if (choice < 10) return Enqueue(queue);
    if (choice < 20) return Manage(choice == 10 ? QueueVerb::kPurge : QueueVerb::kGet, queue);
    const auto& receipts = oracle_.receipts();
    if (choice < 50 || receipts.empty()) return Poll(queue);
    if (choice < 53) return pull::AbandonCommand{last_poll_, {}};
    const IssuedReceipt& receipt = receipts[receipts.size() - 1 - Below(std::min<size_t>(receipts.size(), 10))];
    if (choice < 60) return pull::AbandonCommand{receipt.poll, {receipt.task}};
    if (choice < 80) return Report(receipt);
    const auto visibility = Below(2) == 0 ? std::nullopt : std::optional(Below(4) * kSecond);
    return pull::ReceiptsCommand{
        driver_.NewTicket(), receipt.queue, receipt.queue == "fifo", {{receipt.task, receipt.token, visibility}}};
  }

  Command Manage(QueueVerb verb, std::string_view queue) {
    QueueCommand command;
    command.ticket = driver_.NewTicket();
    command.verb = verb;
    command.queue = queue;
    command.end_pull_leases = verb == QueueVerb::kPurge;
    return command;
  }

  Command Enqueue(std::string_view queue) {
    EnqueueCommand command;
    command.ticket = driver_.NewTicket();
    command.tasks.resize(1 + Below(4));
    for (NewTask& task : command.tasks) {
      task.queue = queue;
      task.type = Below(4) == 0 ? "t" : "u";
      task.spec = "spec";
      (queue == "fifo" ? task.key : task.group) = Below(2) == 0 ? "a" : "b";
    }
    return command;
  }

  Command Poll(std::string_view queue) {
    pull::PollCommand command;
    command.ticket = last_poll_ = driver_.NewTicket();
    command.poller.queues.emplace_back(queue);
    command.poller.sqs = Below(3) != 0;
    command.request = Below(3);
    command.max_tasks = command.request != 0 ? 3 : 1 + Below(10);
    command.wait = Below(4) * kSecond;
    command.duration = Below(6) * kSecond;
    return command;
  }

  Command Report(const IssuedReceipt& receipt) {
    pull::ReportCommand command{driver_.NewTicket(), receipt.queue, {}, nullptr};
    if (Below(3) == 0) {
      command.extensions.push_back({receipt.task, receipt.token, (1 + Below(10)) * kSecond});
      return command;
    }
    command.input = std::make_shared<SessionInput>();
    TaskOutcome& outcome = command.input->outcomes.emplace_back();
    outcome.task = receipt.task;
    outcome.token = receipt.token;
    outcome.kind = Below(2) == 0 ? OutcomeKind::kCompleted : OutcomeKind::kFailed;
    outcome.delay = Below(3) * kSecond;
    return command;
  }

  std::mt19937 random_;
  CoreDriver driver_;
  LeaseOracle oracle_;
  Ticket last_poll_;
};

TEST(PullSimulationTest, TheCoreMatchesTheModelThroughCrashes) {
  const uint32_t seeds = Seeds(10);
  std::set<std::string> covered;
  for (uint32_t seed = 0; seed < seeds; ++seed) {
    PullWorld world(seed, covered);
    for (int step = 0; step < 300; ++step) {
      world.Step();
      ASSERT_FALSE(HasFailure()) << "seed " << seed << ", step " << step;
    }
  }
  if (seeds < 500) return;
  for (const char* point : {"batch of one key", "later lease deleted", "lease recalled", "out of attempts",
                            "poll withdrawn", "replay", "replay after a restart", "restart grace", "unlimited receives",
                            "waiting task deleted", "waiting task hidden"}) {
    EXPECT_TRUE(covered.contains(point)) << "no seed reached: " << point;
  }
}

// The parameter is whether the outage is a restart, as opposed to a freeze.
class PullOutageTest : public ::testing::TestWithParam<bool> {
 protected:
  Delivery Lease(bool sqs) {
    NewTask task;
    task.queue = "q";
    task.type = "t";
    EnqueueCommand enqueue;
    enqueue.tasks = {task};
    driver_.Step(enqueue);
    pull::PollCommand poll;
    poll.poller.queues = {"q"};
    poll.poller.sqs = sqs;
    return std::get<pull::PollReply>(driver_.Step(poll).replies.at(0).value).tasks.at(0).delivery;
  }

  bool IsLeased(const Delivery& delivery) {
    const Effects effects = driver_.Step(GetTaskCommand{{}, delivery.task});
    return std::get<TaskReply>(effects.replies.at(0).value).snapshot.state == State::kRunning;
  }

  CoreDriver driver_;
};

TEST_P(PullOutageTest, NativeLeasesLastFor30SecondsAfterIt) {
  driver_.set_check_every(1);
  const Delivery finished = Lease(false), abandoned = Lease(false), message = Lease(true);
  driver_.BeAway(finished.run_timeout + kHour);
  if (GetParam()) driver_.Crash();
  driver_.Step();
  EXPECT_FALSE(IsLeased(message));

  driver_.Advance(30 * kSecond - kMilli);
  pull::ReportCommand finish{{}, "q", {}, std::make_shared<SessionInput>()};
  TaskOutcome& outcome = finish.input->outcomes.emplace_back();
  outcome.task = finished.task;
  outcome.token = finished.token;
  EXPECT_TRUE(std::get<pull::ReportReply>(driver_.Step(finish).replies.at(0).value).refusals.empty());
  EXPECT_TRUE(IsLeased(abandoned));
  driver_.Advance(kMilli);
  EXPECT_FALSE(IsLeased(abandoned));
}

INSTANTIATE_TEST_SUITE_P(RestartOrFreeze, PullOutageTest, ::testing::Bool());

TEST(PullSimulationTest, AnEmptyPollWritesNothing) {
  CoreDriver driver;
  pull::PollCommand poll;
  poll.ticket = driver.NewTicket();
  poll.poller.queues = {"q"};
  poll.wait = 20 * kSecond;
  std::vector<Command> commands = {poll};
  size_t replies = 0;
  for (CoreNow now = driver.now(); now.elapsed < 3 * kMinute; now.elapsed += 10 * kSecond) {
    const CoreBatch batch = driver.core().Step(absl::MakeSpan(commands), now);
    commands.clear();
    EXPECT_EQ(batch.sequence, 0u);
    EXPECT_FALSE(batch.effects.needs_sync);
    replies += batch.effects.replies.size();
  }
  EXPECT_EQ(replies, 1u);
  EXPECT_EQ(driver.core().next_deadline().elapsed, kNever) << "the poller was not removed";
}

}  // namespace
}  // namespace penstock::broker::pullsim
