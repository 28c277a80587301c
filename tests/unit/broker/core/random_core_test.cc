// Random commands, crashes and lost batches; after every commit a recovery must give the very state that the core has,
// and at the end every task must have ended once. PENSTOCK_SEEDS=N runs more seeds.

#include <cstdlib>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"
#include "tests/support/seeds.h"

namespace penstock::broker {
namespace {

// Of queues; what is paused of them.
const std::vector<QueuePart> kParts = {{},
                                       {CoolScope::kType, "x"},
                                       {CoolScope::kType, "y"},
                                       {CoolScope::kGroup, "g1"},
                                       {CoolScope::kGroup, "g2"},
                                       {CoolScope::kKey, "f1"},
                                       {CoolScope::kKey, "f2"}};

struct Worker {
  Ticket stream;
  std::string id;
  std::map<TaskId, FencingToken> held;
  bool connected = false;
};

class RandomWorld {
 public:
  explicit RandomWorld(uint64_t seed) : random_(seed), driver_(Options()) {}

  void Run(int steps) {
    for (int i = 0; i < steps && !::testing::Test::HasFatalFailure(); ++i) {
      Act();
      if (driver_in_flight_ == 0) {
        ASSERT_EQ(driver_.core().DebugState(), driver_.RecoveredState()) << "step " << i;
      }
    }
    Finish();
  }

 private:
  static CoreOptions Options() {
    CoreOptions options;
    options.checkpoint_bytes = 600;  // often
    options.checkpoint_piece_bytes = 200;
    options.block_bytes = 700;
    options.block_cache_bytes = 2'000;
    options.young_bytes = 3'000;
    options.queue_defaults.retry_policy.max_attempts = 4;
    options.queue_defaults.retry_policy.max_backoff = 20 * kSecond;
    return options;
  }
  int Draw(int n) { return static_cast<int>(random_() % static_cast<uint64_t>(n)); }

  void Take(Effects effects) {
    for (const Reply& reply : effects.replies) {
      const auto* enqueued = std::get_if<EnqueueReply>(&reply.value);
      if (enqueued == nullptr || !reply.status.ok()) continue;
      for (const EnqueueResult& result : enqueued->results) acknowledged_.insert(result.task);
    }
    const uint64_t before = last_token_;
    for (const SessionMessage& message : effects.session_messages) {
      for (Worker& worker : workers_) {
        if (worker.stream != message.stream) continue;
        if (message.welcome) {
          worker.id = message.welcome->session_id;
          worker.connected = true;
          for (TaskId lost : message.welcome->lost_tasks) worker.held.erase(lost);
        }
        for (const Delivery& delivery : message.deliveries) {
          ASSERT_GT(delivery.token.value(), before) << "tokens only grow";
          last_token_ = std::max(last_token_, delivery.token.value());
          ASSERT_FALSE(ended_.contains(delivery.task)) << "a finished task was delivered";
          auto due = run_time_.find(delivery.task);
          if (due != run_time_.end()) {
            ASSERT_GE(driver_.now().wall, due->second) << "too early";
          }
          // Nobody else may hold it with a live lease; who held it before has lost it.
          for (Worker& other : workers_) other.held.erase(delivery.task);
          worker.held[delivery.task] = delivery.token;
        }
        if (message.end) {
          worker.connected = false;
          worker.held.clear();
          worker.id.clear();
        }
      }
    }
  }

  void Do(Command command) {
    std::vector<Command> commands;
    commands.push_back(std::move(command));
    // A crash between a batch and its commit loses the batch and what it would have told.
    if (Draw(40) == 0) {
      (void)driver_.Step(std::move(commands), true);
      Crash();
      return;
    }
    Take(driver_.Step(std::move(commands)));
  }

  void Crash() {
    driver_.Crash();
    for (Worker& worker : workers_) worker.connected = false;
  }

  void Connect(Worker& worker) {
    OpenSessionCommand open;
    open.stream = worker.stream = driver_.NewTicket();
    open.resume = !worker.id.empty();
    open.session_id = worker.id.empty() ? fmt::format("s{}", next_session_++) : worker.id;
    open.worker_name = "w";
    open.queues = {"a", "b"};
    open.types = {{"x", 0}, {"y", 2}};
    open.concurrency = 4;
    for (const auto& [task, token] : worker.held) open.held_tasks.push_back({task, token, true});
    Do(open);
    SessionInput input;
    input.stream = worker.stream;
    input.credit = static_cast<uint32_t>(1 + Draw(20));
    input.type_credits = {{"y", 2}};
    if (worker.connected) Do(input);
  }

  void Report(Worker& worker) {
    if (worker.held.empty()) return;
    auto held = worker.held.begin();
    std::advance(held, Draw(static_cast<int>(worker.held.size())));
    const auto [task, token] = *held;
    SessionInput input;
    input.stream = worker.stream;
    input.frame_number = ++frame_;
    input.credit = 1;
    if (Draw(3) == 0) input.starts.push_back({task, token});
    TaskOutcome outcome;
    outcome.task = task;
    outcome.token = token;
    switch (Draw(10)) {
      case 0:
        outcome.kind = OutcomeKind::kFailed;
        outcome.error = {"E", "failed", ""};
        if (Draw(3) == 0) Cool(&outcome);
        break;
      case 1:
        outcome.kind = OutcomeKind::kReleased;
        break;
      case 2:
        outcome.kind = OutcomeKind::kSnoozed;
        outcome.delay = Draw(10) * kSecond;
        if (Draw(4) == 0) Cool(&outcome);
        break;
      case 3:
        outcome.kind = OutcomeKind::kRejected;
        break;
      case 4: {  // only talks
        LogReport log{task, token, {{driver_.now().wall, "a line"}}};
        if (Draw(2)) input.log_reports.push_back(log);
        if (Draw(2)) input.progress_reports.push_back({task, token, 50, "half", "a checkpoint"});
        Do(input);
        return;
      }
      default:
        outcome.kind = OutcomeKind::kCompleted;
        outcome.result = "result";
        outcome.content_type = "text/plain";
    }
    if (outcome.kind == OutcomeKind::kCompleted && Draw(4) == 0) {
      std::vector<NewTask> brought(static_cast<size_t>(1 + Draw(3)));
      for (NewTask& next : brought) {
        next.queue = Draw(2) ? "a" : "b";
        next.type = "x";
        if (Draw(3) == 0) next.unique_key = "k1";
        next.spec = "brought by another";
      }
      outcome.enqueue = std::make_shared<const std::vector<NewTask>>(std::move(brought));
    }
    input.outcomes.push_back(outcome);
    const bool brings = outcome.enqueue != nullptr;
    const bool completes = outcome.kind == OutcomeKind::kCompleted;
    worker.held.erase(task);
    Do(input);
    if (completes && !brings && worker.connected) ended_.insert(task);  // it may have been refused
  }

  void Update(TaskId id) {
    UpdateTaskCommand update;
    update.ticket = driver_.NewTicket();
    update.task = id;
    update.revision = static_cast<uint32_t>(Draw(3));
    NewTask& task = update.changed;
    task.queue = Draw(2) ? "a" : "b";
    task.type = Draw(3) ? "x" : "y";
    task.priority = static_cast<uint8_t>(Draw(3) * 4);
    if (Draw(3) == 0) task.expire_time = driver_.now().wall + Draw(60) * kSecond;
    if (Draw(3) == 0) task.key = Draw(2) ? "f1" : "f2";
    if (Draw(3) == 0) task.group = Draw(2) ? "g1" : "g2";
    static const std::string kSpecs[] = {"changed", std::string(90, 'c')};
    task.spec = kSpecs[Draw(2)];
    update.keep_start = Draw(2) == 0;
    if (!update.keep_start) task.run_time = driver_.now().wall + Draw(20) * kSecond;
    Do(update);
  }

  void Cool(TaskOutcome* outcome) {
    outcome->delay = (1 + Draw(10)) * kSecond;
    outcome->cool = static_cast<CoolScope>(1 + Draw(4));
  }

  void Act() {
    switch (Draw(14)) {
      case 0:
      case 1:
      case 2: {
        EnqueueCommand enqueue;
        enqueue.ticket = driver_.NewTicket();
        if (Draw(3) == 0) enqueue.request_id = {1, random_()};
        const int count = 1 + Draw(12);
        std::vector<Time> due;
        for (int i = 0; i < count; ++i) {
          NewTask task;
          task.queue = Draw(2) ? "a" : "b";
          task.type = Draw(3) ? "x" : "y";
          task.priority = static_cast<uint8_t>(Draw(3) * 4);
          if (Draw(4) == 0) task.run_time = driver_.now().wall + Draw(60) * kSecond;
          if (Draw(15) == 0) task.expire_time = driver_.now().wall + (30 + Draw(60)) * kSecond;
          if (Draw(15) == 0) task.start_within = (5 + Draw(60)) * kSecond;
          if (Draw(8) == 0) task.life_timeout = (5 + Draw(100)) * kSecond;
          if (Draw(8) == 0) task.retry.backoff = static_cast<Backoff>(1 + Draw(3));
          if (Draw(6) == 0) {
            task.unique_key = Draw(2) ? "k1" : "k2";
            task.unique_waiting = Draw(3) == 0;
            task.unique_conflict = static_cast<UniqueConflict>(1 + Draw(3));
          }
          if (Draw(3) == 0) task.key = Draw(2) ? "f1" : "f2";
          if (Draw(3) == 0) task.group = Draw(2) ? "g1" : "g2";
          if (Draw(10) == 0) task.result_retention = Draw(100) * kSecond;
          task.spec = "0123456789012345678901234567890123456789";
          enqueue.tasks.push_back(task);
          due.push_back(task.run_time);
        }
        Do(enqueue);
        break;
      }
      case 3: {
        if (workers_.size() < 4) {
          workers_.emplace_back();
          Connect(workers_.back());
        } else {
          Worker& worker = workers_[static_cast<size_t>(Draw(4))];
          if (!worker.connected) Connect(worker);
        }
        break;
      }
      case 4:
        for (Worker& worker : workers_) {
          if (!worker.connected || Draw(8) != 0) continue;
          worker.connected = false;
          Do(SessionBroken{worker.stream});
          break;
        }
        break;
      case 5:
        Take(driver_.Advance(Draw(20) * kSecond / 2));
        break;
      case 6:
        if (!acknowledged_.empty()) {
          auto task = acknowledged_.begin();
          std::advance(task, Draw(static_cast<int>(acknowledged_.size())));
          const int what = Draw(4);
          if (what == 0) {
            Update(*task);
          } else if (what == 1 && Draw(3) == 0) {
            Do(DeleteTaskCommand{driver_.NewTicket(), *task});
          } else if (what == 2) {
            Do(CancelTaskCommand{driver_.NewTicket(), *task, "why not"});
          } else {
            Do(RetryTaskCommand{driver_.NewTicket(), *task});
          }
        }
        break;
      case 7: {
        QueueCommand queue;
        queue.ticket = driver_.NewTicket();
        queue.queue = Draw(2) ? "a" : "b";
        const int verb = Draw(12);
        if (Draw(4) == 0) {
          queue.verb = QueueVerb::kUpdate;
          queue.settings.max_waiting = Draw(3) * 12;
          queue.settings.max_waiting_bytes = Draw(3) * 700;
          queue.settings.drop_oldest = Draw(2) != 0;
          Do(queue);
          break;
        }
        queue.verb = verb == 0 ? QueueVerb::kPurge : verb < 6 ? QueueVerb::kPause : QueueVerb::kResume;
        if (verb == 0) purged_ = true;
        if (Draw(2) == 0) queue.part = kParts[static_cast<size_t>(Draw(static_cast<int>(kParts.size())))];
        if (Draw(2) == 0) queue.duration = (1 + Draw(100)) * kSecond;
        Do(queue);
        break;
      }
      case 8: {
        DeadTasksCommand dead;
        dead.ticket = driver_.NewTicket();
        dead.verb = Draw(4) ? DeadVerb::kRedrive : DeadVerb::kPurge;
        dead.queue = Draw(2) ? "a" : "b";
        dead.limit = static_cast<uint32_t>(1 + Draw(5));
        Do(dead);
        break;
      }
      case 9:
        if (Draw(20) == 0) Crash();
        break;
      default:
        for (Worker& worker : workers_) {
          if (worker.connected) Report(worker);
        }
    }
  }

  // Everything still waiting or running is run to its end; then nothing may be left.
  void Finish() {
    for (const char* name : {"a", "b"}) {
      for (const QueuePart& part : kParts) {
        QueueCommand resume;
        resume.ticket = driver_.NewTicket();
        resume.verb = QueueVerb::kResume;
        resume.queue = name;
        resume.part = part;
        Take(driver_.Step(Command(resume)));
      }
    }
    for (Worker& worker : workers_) worker.connected = false;
    workers_.clear();
    Take(driver_.Advance(60 * kSecond));  // every old session is gone
    workers_.emplace_back();
    Worker& worker = workers_.back();
    Connect(worker);
    while (!worker.connected) Connect(worker);
    for (int round = 0; round < 3'000; ++round) {
      SessionInput input;
      input.stream = worker.stream;
      input.credit = 50;
      input.type_credits = {{"y", 50}};
      for (const auto& [task, token] : worker.held) {
        TaskOutcome outcome;
        outcome.task = task;
        outcome.token = token;
        input.outcomes.push_back(outcome);
      }
      worker.held.clear();
      Take(driver_.Step(Command(input)));
      Take(driver_.Advance(kSecond));
      if (worker.held.empty() && round > 120) break;
    }
    Effects effects = driver_.Step(Command(StatusCommand{driver_.NewTicket()}));
    for (const Reply& reply : effects.replies) {
      const auto* status = std::get_if<StatusReply>(&reply.value);
      if (status == nullptr) continue;
      for (const QueueView& queue : status->queues) {
        EXPECT_EQ(queue.counters.available, 0u) << queue.name << "\n" << driver_.core().DebugState();
        EXPECT_EQ(queue.counters.scheduled, 0u) << queue.name;
        EXPECT_EQ(queue.counters.running, 0u) << queue.name;
        EXPECT_EQ(queue.counters.retryable, 0u) << queue.name;
      }
    }
    ASSERT_EQ(driver_.core().DebugState(), driver_.RecoveredState());
    // A year later everything is forgotten: neither blocks, records nor indexes are left.
    for (int day = 0; day < 60; ++day) {
      SessionInput alive;
      alive.stream = worker.stream;
      Take(driver_.Advance(24 * 3'600 * kSecond));
    }
    for (Family family : {Family::kBlocks, Family::kTasks, Family::kHistory}) {
      int left = 0;
      std::string first;
      ASSERT_TRUE(driver_.store()
                      .Scan(family, "", "",
                            [&](std::string_view key, std::string_view) {
                              if (left++ == 0) {
                                for (unsigned char c : key) first += fmt::format("{:02x}", c);
                              }
                              return true;
                            })
                      .ok());
      EXPECT_EQ(left, 0) << "family " << static_cast<int>(family) << " first " << first << "\n"
                         << driver_.core().DebugState();
    }
  }

  std::mt19937_64 random_;
  CoreDriver driver_;
  int driver_in_flight_ = 0;
  std::vector<Worker> workers_;
  std::set<TaskId> acknowledged_;
  std::set<TaskId> ended_;
  std::map<TaskId, Time> run_time_;
  uint64_t last_token_ = 0;
  uint64_t frame_ = 0;
  int next_session_ = 1;
  bool purged_ = false;
};

TEST(RandomCoreTest, RecoveryGivesTheSameStateAndEverythingEnds) {
  const char* only = std::getenv("PENSTOCK_SEED");
  for (uint64_t seed = 1; seed <= Seeds(30); ++seed) {
    const uint64_t chosen = only != nullptr ? std::strtoull(only, nullptr, 10) : seed;
    SCOPED_TRACE(fmt::format("repeat with PENSTOCK_SEEDS=1 PENSTOCK_SEED={}", chosen));
    RandomWorld(chosen).Run(400);
    if (::testing::Test::HasFailure()) return;
  }
}

}  // namespace
}  // namespace penstock::broker
