// The core skips idle workers and queues, which must change neither deliveries nor samples.
// tests/bench/idle_cost.py checks what they cost.

#include <map>
#include <random>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

// Random commands for three queues, and for twelve workers that each have a subscription of their own.
class LabelledFleet {
 public:
  LabelledFleet(uint32_t seed, int bystanders) : random_(seed) {
    for (Worker& worker : workers_) Connect(&worker);
    for (int i = 0; i < bystanders; ++i) {
      OpenSessionCommand hello = Hello(Ticket(1'000'000 + static_cast<uint64_t>(i)));
      hello.queues = {"a", "b", "c"};
      hello.labels["gpu"] = "yes";
      commands_.emplace_back(hello);
    }
  }

  void Step() {
    for (uint32_t left = Below(4); left > 0; --left) {
      const uint32_t choice = Below(20);
      if (choice < 4) {
        Enqueue();
      } else if (choice < 16) {
        Report(&workers_[Below(12)]);
      } else if (choice == 16) {
        Poll();
      } else if (choice == 17) {
        ChangeQueue();
      } else if (choice == 18) {
        ChangeThrottle();
      } else {
        Replace(&workers_[Below(12)]);
      }
    }
    Receive(driver.Step(std::exchange(commands_, {})));
    Receive(driver.Advance(500 * kMilli));
    // Enough for subscriptions that refuse their tasks to be no longer visited.
    for (int left = Below(8) == 0 ? 20 : 0; left > 0; --left) Receive(driver.Step());
  }

  CoreDriver driver;
  std::vector<std::tuple<Time, uint64_t, uint64_t>> deliveries;  // time, ticket and task

 private:
  struct Worker {
    Ticket stream;
    std::vector<Delivery> held;
  };

  uint32_t Below(uint32_t end) { return static_cast<uint32_t>(random_() % end); }
  const char* Pick(std::initializer_list<const char*> names) { return names.begin()[random_() % names.size()]; }

  static OpenSessionCommand Hello(Ticket stream) {
    OpenSessionCommand hello;
    hello.stream = stream;
    hello.labels["host"] = hello.worker_name = hello.session_id = std::to_string(stream.value());
    hello.types = {{"t", 0}, {"u", 0}};
    hello.lease = kHour;
    return hello;
  }
  void Connect(Worker* worker) {
    *worker = {driver.NewTicket(), {}};
    OpenSessionCommand hello = Hello(worker->stream);
    hello.queues = {"a", Pick({"b", "c"})};
    hello.concurrency = 1 + Below(2);
    hello.types[1].max_concurrency = Below(2);
    if (Below(2) == 0) hello.labels["gpu"] = "yes";
    commands_.emplace_back(hello);
  }
  void Replace(Worker* worker) {
    commands_.emplace_back(SessionBroken{worker->stream});
    Connect(worker);
  }
  void Enqueue() {
    EnqueueCommand command;
    command.ticket = driver.NewTicket();
    command.tasks.resize(1 + Below(Below(4) == 0 ? 12 : 2));
    for (NewTask& task : command.tasks) {
      task.queue = Pick({"a", "a", "a", "b", "c"});
      task.type = Pick({"t", "u"});
      task.spec = "spec";
      task.key = Pick({"", "", "", "", "k"});
      task.group = task.key.empty() ? Pick({"", "g"}) : "";
      task.labels = Pick({"", "", "gpu=yes"});
      task.priority = static_cast<uint8_t>(4 + Below(2));
      task.delay = Below(8) == 0 ? 3 * kSecond : 0;
    }
    commands_.emplace_back(command);
  }
  void Report(Worker* worker) {
    SessionInput input;
    input.stream = worker->stream;
    input.credit = Below(4);
    input.type_credits = {{"u", Below(2)}};
    for (; !worker->held.empty() && Below(5) != 0; worker->held.pop_back()) {
      TaskOutcome& outcome = input.outcomes.emplace_back();
      outcome.task = worker->held.back().task;
      outcome.token = worker->held.back().token;
      if (Below(8) == 0) outcome.kind = OutcomeKind::kFailed;
    }
    for (const Delivery& delivery : worker->held) input.starts.push_back({delivery.task, delivery.token});
    commands_.emplace_back(std::move(input));
  }
  void Poll() {
    pull::PollCommand poll;
    poll.ticket = driver.NewTicket();
    poll.poller.queues = {"a", Pick({"b", "c"})};
    poll.wait = Below(2) * kMinute;
    poll.duration = kSecond;
    commands_.emplace_back(poll);
  }
  void ChangeQueue() {
    QueueCommand command;
    command.ticket = driver.NewTicket();
    command.queue = Pick({"a", "b", "c"});
    command.verb = std::vector{QueueVerb::kPause, QueueVerb::kCreate, QueueVerb::kDelete, QueueVerb::kPurge}[Below(4)];
    command.duration = 5 * kSecond;
    command.force = true;
    commands_.emplace_back(command);
  }
  void ChangeThrottle() {
    auto change = std::make_shared<ThrottleChange>();
    change->max_running = 2 + Below(30);
    if (Below(2) == 0) change->groups = {"g"};
    const ThrottleVerb verb = Below(2) == 0 ? ThrottleVerb::kCreate : ThrottleVerb::kDelete;
    commands_.emplace_back(ThrottleCommand{driver.NewTicket(), verb, "limit", change});
  }
  void Receive(const Effects& effects) {
    for (const SessionMessage& message : effects.session_messages) {
      for (const Delivery& delivery : message.deliveries) {
        deliveries.emplace_back(driver.now().wall, message.stream.value(), delivery.task.value());
        for (Worker& worker : workers_) {
          if (worker.stream == message.stream) worker.held.push_back(delivery);
        }
      }
    }
    for (const Reply& reply : effects.replies) {
      const auto* poll = std::get_if<pull::PollReply>(&reply.value);
      if (poll == nullptr || poll->tasks.empty()) continue;
      deliveries.emplace_back(driver.now().wall, reply.ticket.value(), poll->tasks[0].delivery.task.value());
    }
  }

  std::mt19937 random_;
  std::vector<Worker> workers_ = std::vector<Worker>(12);
  std::vector<Command> commands_;
};

// With the bystanders, every class has so many subscriptions that it detaches them.
TEST(IdleTest, WorkersWithoutCreditChangeNoDelivery) {
  for (uint32_t seed = 0; seed < 10; ++seed) {
    LabelledFleet few(seed, 0);
    LabelledFleet many(seed, 40);
    for (int i = 0; i < 500; ++i) {
      few.Step();
      many.Step();
    }
    ASSERT_GT(few.deliveries.size(), 100u) << seed;
    ASSERT_EQ(few.deliveries, many.deliveries) << seed;
  }
}

TEST(IdleTest, DeletingAThrottleLetsAWaitingWorkerPrefetch) {
  CoreDriver driver;
  auto change = std::make_shared<ThrottleChange>();
  change->max_running = 10;
  OpenSessionCommand hello;
  hello.stream = driver.NewTicket();
  hello.queues = {"q"};
  hello.types = {{"t", 0}};
  SessionInput input;
  input.stream = hello.stream;
  input.credit = 2;
  EnqueueCommand enqueue;
  enqueue.tasks.resize(2);
  for (NewTask& task : enqueue.tasks) {
    task.queue = "q";
    task.type = task.spec = "t";
  }
  const auto count = [](const Effects& effects) { return effects.session_messages.at(0).deliveries.size(); };
  EXPECT_EQ(count(driver.Step({ThrottleCommand{{}, ThrottleVerb::kCreate, "limit", change}, hello, input, enqueue})),
            1u);
  for (int i = 0; i < 100; ++i) driver.Step();
  EXPECT_EQ(count(driver.Step(ThrottleCommand{{}, ThrottleVerb::kDelete, "limit", nullptr})), 1u);
}

QueueSamplesReply SampleQueues(CoreDriver& driver, QueueId after = {}) {
  return std::get<QueueSamplesReply>(driver.Step(SampleQueuesCommand{driver.NewTicket(), after}).replies.at(0).value);
}

TEST(IdleTest, SamplesOfChangedQueuesAddUpToTheStatus) {
  using Queues = std::map<QueueId, std::tuple<std::string, QueueCounters, Time>>;
  LabelledFleet fleet(62, 0);
  Queues sampled;
  for (int i = 0; i < 3'000; ++i) {
    fleet.Step();
    for (const QueueSample& queue : SampleQueues(fleet.driver).queues) {
      sampled[queue.id] = {queue.name, queue.counters, queue.oldest_available};
      if (queue.deleted) sampled.erase(queue.id);
    }
    const Effects status = fleet.driver.Step(StatusCommand{fleet.driver.NewTicket()});
    Queues expected;
    for (const QueueView& queue : std::get<StatusReply>(status.replies.at(0).value).queues) {
      expected[queue.id] = {queue.name, queue.counters, queue.oldest_available};
    }
    ASSERT_EQ(sampled, expected) << i;
  }
}

TEST(IdleTest, UnchangedQueuesAreSampledOnlyAfterARestart) {
  CoreDriver driver;
  for (uint32_t i = 0; i < kStatusPart + 10; ++i) {
    const std::string name = std::to_string(i);
    EnqueueCommand enqueue;
    NewTask& task = enqueue.tasks.emplace_back();
    task.queue = name;
    task.type = task.spec = "t";
    driver.Step(enqueue);
  }
  const auto count = [&] {
    QueueSamplesReply page = SampleQueues(driver);
    size_t queues = page.queues.size();
    EXPECT_LE(queues, kStatusPart);
    for (; page.more; queues += page.queues.size()) page = SampleQueues(driver, page.queues.back().id);
    return queues;
  };
  for (int start = 0; start < 2; ++start, driver.Crash()) {
    EXPECT_EQ(count(), kStatusPart + 10);
    count();  // finding the oldest task has refreshed its lane
    driver.Advance(kHour);
    EXPECT_EQ(count(), 0u);
  }
}

}  // namespace
}  // namespace penstock::broker
