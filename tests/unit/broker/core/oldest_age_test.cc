// The age of a queue's oldest task is what people are woken by: it has to be that of the task that has been available
// for longest, whatever keeps it waiting.

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/support/core_driver.h"
#include "tests/support/seeds.h"

namespace penstock::broker {
namespace {

// Everything that can happen to waiting tasks, against a model that knows of each task since when it is available.
class OldestAgeWorld {
 public:
  explicit OldestAgeWorld(uint32_t seed) : random_(seed), driver_(Options(seed)) {
    driver_.set_check_every(20);
    Connect("w1", {"x", "y"}, false);
    Connect("w2", {"x", "z"}, false);
  }

  void Run(int steps) {
    for (int i = 0; i < steps && !::testing::Test::HasFatalFailure(); ++i) {
      Act();
      Compare();
    }
    EXPECT_GT(waited_, steps / 4) << "tasks have to wait for this to say anything";
  }

 private:
  static constexpr const char* kQueues[] = {"a", "b"};
  static constexpr const char* kTypes[] = {"x", "y", "z"};
  static constexpr const char* kGroups[] = {"", "g1", "g2", "g3"};
  static constexpr const char* kKeys[] = {"", "", "k1", "k2"};

  struct Known {
    std::string queue, type, key;
    Time created = 0;
    Time since = 0;      // while it waits: when it is, or was, due
    FencingToken token;  // while it runs
    std::string worker;  // that runs it; empty: it waits
    uint32_t revision = 0;
  };
  struct Worker {
    Ticket stream;
    std::vector<std::string> types;
  };

  static CoreOptions Options(uint32_t seed) {
    CoreOptions options;
    options.checkpoint_bytes = 2'000;
    options.block_bytes = seed % 2 == 0 ? 200 : 20'000;
    options.block_cache_bytes = 2'000;
    options.queue_defaults.retry_policy.max_attempts = 1'000;
    return options;
  }
  int Draw(int n) { return static_cast<int>(random_() % static_cast<uint32_t>(n)); }
  template <class Values>
  auto& OneOf(Values& values) {
    return *std::next(std::begin(values), Draw(static_cast<int>(std::size(values))));
  }
  Time now() const { return driver_.now().wall; }
  // Never just as long as another.
  Span Wait() { return Draw(20) * kSecond + 7 * ++waits_; }

  void Connect(const std::string& name, std::vector<std::string> types, bool resume) {
    OpenSessionCommand open;
    open.stream = driver_.NewTicket();
    open.resume = resume;
    open.session_id = open.worker_name = name;
    open.queues = {"a", "b"};
    for (const std::string& type : types) open.types.push_back({type, 0});
    open.concurrency = 6;
    open.lease = 365 * 24 * 60 * kMinute;
    for (const auto& [id, task] : tasks_) {
      if (task.worker == name) open.held_tasks.push_back({id, task.token, true});
    }
    workers_[name] = {open.stream, std::move(types)};
    Hear(driver_.Step(Command(std::move(open))));
  }

  // --- what happens ---

  void Act() {
    switch (Draw(14)) {
      case 0:
      case 1:
      case 2:
        return Enqueue();
      case 3:
      case 4:
        return End();
      case 5:
        return Ask();
      case 6:
        return ChangeTask();
      case 7:
        return Pause();
      case 8:
        return Throttle();
      case 9:
        if (Draw(6) == 0) {
          driver_.Crash();
          for (const auto& [name, worker] : std::map(workers_)) Connect(name, worker.types, true);
        }
        return;
      case 10:
        if (Draw(12) == 0) Purge();
        return;
      default:
        Hear(driver_.Advance((1 + Draw(Draw(5) == 0 ? 100 : 5)) * kSecond));
    }
  }

  void Enqueue() {
    EnqueueCommand enqueue;
    enqueue.ticket = driver_.NewTicket();
    pending_.clear();
    for (int left = 1 + Draw(4); left > 0; --left) {
      NewTask task;
      Known& known = pending_.emplace_back();
      task.queue = OneOf(kQueues);
      task.type = OneOf(kTypes);
      task.key = OneOf(kKeys);
      known.queue = task.queue;
      known.type = task.type;
      known.key = task.key;
      task.group = OneOf(kGroups);
      task.priority = static_cast<uint8_t>(4 + Draw(2));
      task.cost = static_cast<uint16_t>(1 + Draw(2));
      if (Draw(4) == 0) task.run_time = now() + Wait();
      known.created = now();
      task.spec = "spec";
      known.since = std::max(now(), task.run_time);
      enqueue.tasks.push_back(task);
    }
    Hear(driver_.Step(Command(std::move(enqueue))));
  }

  // A worker asks for one task.
  void Ask() {
    SessionInput input;
    input.stream = OneOf(workers_).second.stream;
    input.credit = 1;
    Hear(driver_.Step(Command(std::move(input))));
  }

  void End() {
    std::vector<TaskId> running;
    for (const auto& [id, task] : tasks_) {
      if (!task.worker.empty()) running.push_back(id);
    }
    if (running.empty()) return Ask();
    const TaskId id = OneOf(running);
    Known& task = tasks_.at(id);
    TaskOutcome outcome;
    outcome.task = id;
    outcome.token = task.token;
    SessionInput input;
    input.stream = workers_.at(task.worker).stream;
    input.starts.push_back({id, task.token});
    task.worker.clear();
    switch (Draw(6)) {
      case 0:
        outcome.kind = OutcomeKind::kFailed;
        outcome.delay = Wait();
        if (Draw(2) == 0) outcome.cool = static_cast<CoolScope>(1 + Draw(4));
        task.since = now() + *outcome.delay;
        break;
      case 1:
        outcome.kind = OutcomeKind::kSnoozed;
        outcome.delay = Wait();
        task.since = now() + *outcome.delay;
        break;
      case 2:
        outcome.kind = OutcomeKind::kReleased;  // it waits where it stood
        break;
      default:
        tasks_.erase(id);
    }
    input.outcomes.push_back(outcome);
    Hear(driver_.Step(Command(std::move(input))));
  }

  // One that waits is cancelled, runs now, or becomes another.
  void ChangeTask() {
    std::vector<TaskId> waiting;
    for (const auto& [id, task] : tasks_) {
      if (task.worker.empty()) waiting.push_back(id);
    }
    if (waiting.empty()) return;
    // Mostly the oldest: with it the age changes.
    const auto older = [&](TaskId a, TaskId b) { return tasks_.at(a).since < tasks_.at(b).since; };
    const TaskId id = Draw(3) == 0 ? OneOf(waiting) : *std::min_element(waiting.begin(), waiting.end(), older);
    Known& task = tasks_.at(id);
    const Ticket ticket = driver_.NewTicket();
    switch (Draw(4)) {
      case 0:
        if (task.since <= now() || task.created == now()) return;  // the first is refused: it is available already
        task.since = now();
        return Hear(driver_.Step(Command(RetryTaskCommand{ticket, id})));
      case 1: {
        UpdateTaskCommand update;
        update.ticket = ticket;
        update.task = id;
        update.revision = task.revision;
        NewTask& changed = update.changed;
        changed.queue = task.queue;
        changed.type = task.type;
        changed.key = task.key;
        changed.group = OneOf(kGroups);
        changed.priority = static_cast<uint8_t>(4 + Draw(2));
        changed.spec = "changed";
        update.keep_start = Draw(2) == 0;
        if (!update.keep_start) {
          changed.run_time = now() + Wait();
          task.since = changed.run_time;
        }
        ++task.revision;
        return Hear(driver_.Step(Command(std::move(update))));
      }
      default:
        tasks_.erase(id);
        return Hear(driver_.Step(Command(CancelTaskCommand{ticket, id, ""})));
    }
  }

  void Pause() {
    QueueCommand command;
    command.ticket = driver_.NewTicket();
    command.verb = Draw(3) == 0 ? QueueVerb::kPause : QueueVerb::kResume;
    command.queue = OneOf(kQueues);
    command.part.scope = static_cast<CoolScope>(1 + Draw(4));
    if (command.part.scope == CoolScope::kType) command.part.name = OneOf(kTypes);
    if (command.part.scope == CoolScope::kGroup) command.part.name = kGroups[1 + Draw(3)];
    if (command.part.scope == CoolScope::kKey) command.part.name = kKeys[2 + Draw(2)];
    Hear(driver_.Step(Command(std::move(command))), true);
  }

  void Throttle() {
    static constexpr const char* kNames[] = {"one", "two", "three"};
    ThrottleCommand command;
    command.ticket = driver_.NewTicket();
    command.name = OneOf(kNames);
    command.verb = Draw(2) == 0 ? ThrottleVerb::kCreate : ThrottleVerb::kDelete;
    auto change = std::make_shared<ThrottleChange>();
    change->per = static_cast<ThrottlePer>(1 + Draw(5));
    if (change->per == ThrottlePer::kKey || Draw(2) == 0) {
      change->rate = ThrottleRate{1, 20 * kSecond, 1};
    } else {
      change->max_running = 1;
    }
    command.change = std::move(change);
    Hear(driver_.Step(Command(std::move(command))), true);
  }

  void Purge() {
    QueueCommand command;
    command.ticket = driver_.NewTicket();
    command.verb = QueueVerb::kPurge;
    command.queue = OneOf(kQueues);
    std::erase_if(tasks_,
                  [&](const auto& task) { return task.second.queue == command.queue && task.second.worker.empty(); });
    Hear(driver_.Step(Command(std::move(command))), true);
  }

  void Hear(const Effects& effects, bool may_fail = false) {
    for (const Reply& reply : effects.replies) {
      ASSERT_TRUE(may_fail || reply.status.ok()) << reply.status;
      const auto* enqueued = std::get_if<EnqueueReply>(&reply.value);
      if (enqueued == nullptr) continue;
      for (size_t i = 0; i < enqueued->results.size(); ++i) tasks_[enqueued->results[i].task] = pending_[i];
    }
    for (const SessionMessage& message : effects.session_messages) {
      ASSERT_FALSE(message.end) << *message.end;
      ASSERT_TRUE(message.refusals.empty());
      for (const Delivery& delivery : message.deliveries) {
        Known& task = tasks_.at(delivery.task);
        task.token = delivery.token;
        for (const auto& [name, worker] : workers_) {
          if (worker.stream == message.stream) task.worker = name;
        }
      }
    }
  }

  // --- what is said of it ---

  void Compare() {
    Hear(driver_.Advance(0));
    const Effects effects = driver_.Step(Command(StatusCommand{driver_.NewTicket()}));
    Hear(effects);
    for (const QueueView& queue : std::get<StatusReply>(effects.replies.at(0).value).queues) {
      Time oldest = kNever;
      uint64_t available = 0;
      for (const auto& [id, task] : tasks_) {
        if (task.queue != queue.name || !task.worker.empty() || task.since > now()) continue;
        ++available;
        oldest = std::min(oldest, task.since);
      }
      ASSERT_EQ(queue.counters.available, available) << queue.name;
      if (oldest == kNever) {
        ASSERT_EQ(queue.oldest_available, kNever) << queue.name;
        continue;
      }
      // Timers of one lane may differ by microseconds from what was asked for.
      ASSERT_NEAR(static_cast<double>(queue.oldest_available), static_cast<double>(oldest), kMilli)
          << queue.name << " has " << available << " available tasks\n"
          << driver_.core().DebugState();
      if (oldest < now()) ++waited_;
    }
  }

  std::mt19937 random_;
  CoreDriver driver_;
  std::map<std::string, Worker> workers_;
  std::vector<Known> pending_;
  std::map<TaskId, Known> tasks_;  // that are not finished
  int waited_ = 0;
  Span waits_ = 0;
};

TEST(OldestAgeTest, IsThatOfTheTaskThatWaitsWhateverHoldsIt) {
  for (uint32_t seed = 1; seed <= Seeds(25) && !HasFatalFailure(); ++seed) {
    SCOPED_TRACE(seed);
    OldestAgeWorld(seed).Run(300);
  }
}

}  // namespace
}  // namespace penstock::broker
