#include <algorithm>
#include <deque>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class QuarantineTest : public ::testing::Test {
 protected:
  struct Worker {
    OpenSessionCommand hello;
    uint32_t credit = 0;
    std::deque<Delivery> held;  // the first hello.concurrency of them run
  };

  QuarantineTest() { driver_.set_check_every(1); }

  Effects Receive(Effects effects) {
    for (const SessionMessage& message : effects.session_messages) {
      for (Worker& worker : workers_) {
        if (worker.hello.stream != message.stream) continue;
        worker.held.insert(worker.held.end(), message.deliveries.begin(), message.deliveries.end());
      }
    }
    return effects;
  }
  Effects Do(Command command) { return Receive(driver_.Step(std::move(command))); }

  TaskId Enqueue(uint32_t max_attempts = 3, const std::string& key = "", uint8_t priority = 5) {
    EnqueueCommand command;
    command.ticket = driver_.NewTicket();
    NewTask& task = command.tasks.emplace_back();
    task.queue = "q";
    task.type = "t";
    task.spec = "spec";
    task.key = key;
    task.priority = priority;
    task.retry.max_attempts = max_attempts;
    return std::get<EnqueueReply>(Do(command).replies.at(0).value).results.at(0).task;
  }
  void SetMaxCrashes(uint32_t max_crashes) {
    QueueCommand command;
    command.ticket = driver_.NewTicket();
    command.verb = QueueVerb::kUpdate;
    command.queue = "q";
    command.settings.max_crashes = max_crashes;
    ASSERT_TRUE(Do(command).replies.at(0).status.ok());
  }
  QueueView View() {
    return std::get<StatusReply>(Do(StatusCommand{driver_.NewTicket()}).replies.at(0).value).queues.at(0);
  }
  ExplainReply Explain(TaskId task) {
    return std::get<ExplainReply>(Do(ExplainTaskCommand{driver_.NewTicket(), task}).replies.at(0).value);
  }

  Worker& AddWorker(uint32_t slots, uint32_t prefetch = 0) {
    Worker& worker = workers_.emplace_back();
    worker.hello.worker_name = "host" + std::to_string(workers_.size());
    if (distinct_labels_) worker.hello.labels["host"] = worker.hello.worker_name;
    worker.hello.queues = {"q"};
    worker.hello.types = {{"t", 0}};
    worker.hello.concurrency = slots;
    worker.credit = slots + prefetch;
    Connect(worker);
    return worker;
  }
  // Resumes the session if the worker holds tasks.
  void Connect(Worker& worker) {
    OpenSessionCommand& hello = worker.hello;
    hello.stream = driver_.NewTicket();
    hello.lease = kHour;
    hello.resume = !worker.held.empty();
    if (!hello.resume) hello.session_id = std::to_string(hello.stream.value());
    hello.held_tasks.clear();
    for (const Delivery& delivery : worker.held) hello.held_tasks.push_back({delivery.task, delivery.token, false});
    Do(hello);
    SessionInput input;
    input.stream = hello.stream;
    input.credit = worker.credit - static_cast<uint32_t>(worker.held.size());
    Do(input);
  }
  static size_t Running(const Worker& worker) { return std::min<size_t>(worker.held.size(), worker.hello.concurrency); }
  static std::vector<TaskId> Held(const Worker& worker) {
    std::vector<TaskId> tasks;
    tasks.reserve(worker.held.size());
    for (const Delivery& delivery : worker.held) tasks.push_back(delivery.task);
    return tasks;
  }
  void Start(Worker& worker) {
    SessionInput input;
    input.stream = worker.hello.stream;
    for (size_t i = 0; i < Running(worker); ++i) input.starts.push_back({worker.held[i].task, worker.held[i].token});
    Do(input);
  }
  void FinishFirst(Worker& worker, OutcomeKind kind = OutcomeKind::kCompleted) {
    SessionInput input;
    input.stream = worker.hello.stream;
    input.frame_number = 1;
    input.credit = 1;
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = worker.held.at(0).task;
    outcome.token = worker.held.at(0).token;
    outcome.kind = kind;
    outcome.delay = 0;
    worker.held.pop_front();
    Do(input);
  }
  void Kill(Worker& worker) {
    if (reports_starts_) Start(worker);
    Do(SessionBroken{worker.hello.stream});
    worker.held.clear();
    Receive(driver_.Advance(4 * kSecond));
    ++crashes_;
  }
  void Restart(Worker& worker, int times = 1) {
    for (int i = 0; i < times; ++i) {
      Kill(worker);
      Connect(worker);
    }
  }
  // Until no worker holds a task. Returns the completed tasks in their order.
  std::vector<TaskId> RunAll(const std::set<TaskId>& poison) {
    std::vector<TaskId> completed;
    for (bool busy = true; busy && crashes_ < 1'000;) {
      busy = false;
      for (Worker& worker : workers_) {
        if (worker.held.empty()) continue;
        busy = true;
        std::vector<TaskId> running = Held(worker);
        running.resize(Running(worker));
        if (std::any_of(running.begin(), running.end(), [&](TaskId task) { return poison.contains(task); })) {
          Restart(worker);
          continue;
        }
        completed.push_back(running.front());
        FinishFirst(worker);
      }
    }
    return completed;
  }

  CoreDriver driver_;
  std::deque<Worker> workers_;
  bool reports_starts_ = true;
  bool distinct_labels_ = false;  // gives each worker a subscription of its own
  int crashes_ = 0;
};

TEST_F(QuarantineTest, OnlyTheCulpritDiesWithinFiveCrashes) {
  const TaskId poison = Enqueue();
  for (int i = 0; i < 7; ++i) Enqueue();
  AddWorker(8);
  EXPECT_EQ(RunAll({poison}).size(), 7u);
  EXPECT_EQ(crashes_, 5);
  EXPECT_EQ(Explain(poison).state, State::kDead);
  EXPECT_EQ(View().times.quarantined, 1u);
  EXPECT_EQ(View().suspects, 0u);
}

TEST_F(QuarantineTest, ACrashBeforeTheStartIsReportedCountsToo) {
  reports_starts_ = false;
  const TaskId poison = Enqueue();
  for (int i = 0; i < 7; ++i) Enqueue();
  AddWorker(4, 4);
  EXPECT_EQ(RunAll({poison}).size(), 7u);
  EXPECT_EQ(crashes_, 5);
}

TEST_F(QuarantineTest, LostRunsRaiseTheAttemptNumberAndUseNoAttempt) {
  const TaskId task = Enqueue(2);
  Worker& worker = AddWorker(1);
  for (uint32_t run = 2; run <= 5; ++run) {
    Restart(worker);
    EXPECT_EQ(worker.held.at(0).attempt, run);
    EXPECT_EQ(worker.held.at(0).max_attempts, run + 1);
  }
  FinishFirst(worker, OutcomeKind::kFailed);
  FinishFirst(worker, OutcomeKind::kFailed);
  EXPECT_EQ(Explain(task).state, State::kDead);
  EXPECT_EQ(View().times.quarantined, 0u);
}

TEST_F(QuarantineTest, OneAttemptMeansOneStart) {
  const TaskId started = Enqueue(1);
  const TaskId prefetched = Enqueue(1);
  Worker& worker = AddWorker(1, 1);
  Start(worker);
  EXPECT_THAT(Explain(started).reasons, IsEmpty());
  EXPECT_THAT(Explain(prefetched).reasons.at(0).text, ::testing::ContainsRegex("host1 .* has prefetched it"));
  Restart(worker);
  EXPECT_EQ(Explain(started).state, State::kDead);
  EXPECT_THAT(Held(worker), ElementsAre(prefetched));
  EXPECT_EQ(worker.held.at(0).max_attempts, 1u);
}

TEST_F(QuarantineTest, AWorkerHoldsOneSuspectBesideItsUsualWork) {
  const TaskId first = Enqueue();
  const TaskId second = Enqueue();
  Worker& worker = AddWorker(2, 2);
  Restart(worker);
  EXPECT_EQ(View().suspects, 0u);
  Restart(worker);
  const TaskId usual = Enqueue();
  EXPECT_THAT(Held(worker), ElementsAre(first, usual));
  driver_.Crash();
  Connect(worker);
  EXPECT_THAT(Held(worker), ElementsAre(first, usual));
  EXPECT_EQ(View().suspects, 2u);
  EXPECT_EQ(Explain(second).reasons.at(0).code, WaitReason::Code::kSuspect);
  EXPECT_THAT(Held(AddWorker(1)), ElementsAre(second));
}

TEST_F(QuarantineTest, AnOutcomeOrARedriveClearsTheCounts) {
  const TaskId task = Enqueue();
  Worker& worker = AddWorker(1);
  for (const OutcomeKind kind : {OutcomeKind::kFailed, OutcomeKind::kSnoozed, OutcomeKind::kReleased}) {
    Restart(worker, 4);
    FinishFirst(worker, OutcomeKind::kReleased);  // not started, which proves nothing
    EXPECT_EQ(View().suspects, 1u);
    Start(worker);
    FinishFirst(worker, kind);
    EXPECT_EQ(View().suspects, 0u);
  }
  for (int round = 0; round < 2; ++round) {
    crashes_ = 0;
    RunAll({task});
    EXPECT_EQ(crashes_, 5);
    Do(RetryTaskCommand{driver_.NewTicket(), task});
  }
}

TEST_F(QuarantineTest, SessionsLostInARestartOfTheBrokerCountForNothing) {
  const TaskId task = Enqueue(2);
  Worker& worker = AddWorker(1);
  for (int restart = 0; restart < 8; ++restart) {
    Start(worker);
    driver_.Crash();
    worker.held.clear();
    driver_.Advance(kMinute);
    Connect(worker);
    ASSERT_THAT(Held(worker), ElementsAre(task));
    EXPECT_EQ(View().suspects, 0u);
  }
}

TEST_F(QuarantineTest, OneWorkerIsEmptiedForTheLastRunWhileTheOthersGoOn) {
  distinct_labels_ = true;
  const TaskId suspect = Enqueue();
  Worker& crashing = AddWorker(4);
  Restart(crashing, 3);
  Start(crashing);
  Do(SessionBroken{crashing.hello.stream});
  for (int i = 0; i < 4; ++i) Enqueue();
  Worker& reserved = AddWorker(2);
  Worker& other = AddWorker(2);
  Receive(driver_.Advance(4 * kSecond));

  FinishFirst(reserved);
  FinishFirst(other);
  for (int i = 0; i < 4; ++i) Enqueue(3, "", 9);
  EXPECT_EQ(reserved.held.size(), 1u);
  EXPECT_EQ(other.held.size(), 2u);
  EXPECT_THAT(Explain(suspect).reasons.at(0).text, HasSubstr("worker host2 to finish"));
  FinishFirst(reserved);
  driver_.Crash();
  Connect(reserved);
  EXPECT_THAT(Held(reserved), ElementsAre(suspect));
  FinishFirst(reserved);
  EXPECT_EQ(reserved.held.size(), 2u);
}

TEST_F(QuarantineTest, CancellingTheSuspectFreesTheReservedWorker) {
  const TaskId suspect = Enqueue();
  Worker& crashing = AddWorker(1);
  Restart(crashing, 3);
  Worker& reserved = AddWorker(2);
  const TaskId slow = Enqueue();
  Kill(crashing);
  const TaskId next = Enqueue();
  EXPECT_THAT(Held(reserved), ElementsAre(slow));
  EXPECT_THAT(Explain(next).reasons.at(0).text, HasSubstr("1 reserved for a task that is suspected"));
  Do(CancelTaskCommand{driver_.NewTicket(), suspect, ""});
  EXPECT_THAT(Held(reserved), ElementsAre(slow, next));
}

TEST_F(QuarantineTest, OnlyARunWithoutNeighborsConvictsEvenIfTheLimitIsLowered) {
  const TaskId slow = Enqueue();
  SetMaxCrashes(10);
  Worker& worker = AddWorker(4);
  Restart(worker, 8);
  SetMaxCrashes(1);
  Restart(worker);
  const TaskId poison = Enqueue();
  crashes_ = 0;
  EXPECT_THAT(RunAll({poison}), ElementsAre(slow));
  EXPECT_EQ(crashes_, 3);
}

TEST_F(QuarantineTest, IdleWorkersOfAHostThatIsDownConvictNoTask) {
  reports_starts_ = false;
  for (int i = 0; i < 8; ++i) AddWorker(1);
  driver_.Advance(kSecond);
  const TaskId task = Enqueue();
  for (size_t i = 0; i < 6; ++i) Kill(workers_[i]);
  EXPECT_THAT(Held(AddWorker(1)), ElementsAre(task));
}

TEST_F(QuarantineTest, AStartIsOnDiskBeforeItIsAcknowledged) {
  Enqueue(1);
  const Worker& worker = AddWorker(1);
  SessionInput input;
  input.stream = worker.hello.stream;
  input.frame_number = 1;
  input.starts.push_back({worker.held.at(0).task, worker.held.at(0).token});
  EXPECT_TRUE(Do(input).needs_sync);
}

TEST_F(QuarantineTest, TenPoisonTasksAmongTenThousandKeepTheOrderOfFifoKeys) {
  driver_.set_check_every(4'000);
  std::mt19937 random(39);
  std::set<TaskId> poison;
  std::map<TaskId, std::string> keys;
  for (int i = 0; i < 10'000; ++i) {
    const std::string key = random() % 2 == 0 ? "" : std::to_string(random() % 50);
    const TaskId task = Enqueue(2, key, static_cast<uint8_t>(4 + random() % 2));
    keys[task] = key;
    if (i % 2'000 < 2) poison.insert(task);
  }
  for (int i = 0; i < 3; ++i) AddWorker(8, 8);
  const std::vector<TaskId> completed = RunAll(poison);
  EXPECT_EQ(completed.size(), 9'990u);
  EXPECT_EQ(View().times.quarantined, 10u);
  EXPECT_LE(crashes_, 50);
  std::map<std::string, TaskId> last;
  for (const TaskId task : completed) {
    if (keys[task].empty()) continue;
    EXPECT_LT(last[keys[task]], task);
    last[keys[task]] = task;
  }
}

}  // namespace
}  // namespace penstock::broker
