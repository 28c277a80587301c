#include "tests/simulation/workflows/world.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>

#include "absl/strings/escaping.h"
#include "broker/core/recovery/rebuild.h"
#include "broker/storage/memory_store.h"
#include "tests/simulation/workflows/operator.h"
#include "tests/simulation/workflows/worker.h"
#include "tests/support/recount.h"

namespace penstock::broker::flowsim {
namespace {

class FlowWorld : private RebuildListener {
 public:
  FlowWorld(uint64_t seed, RunLog& log)
      : random_(seed),
        log_(log),
        wide_(seed % 25 == 24),
        repairs_(seed % 3 == 2),
        oracle_(log),
        operator_(random_.Bits(), {.limits = !wide_, .deletes_queues = !repairs_}, oracle_, log) {
    for (const char* release : {"v1", "v2"}) {
      workers_.emplace_back(random_.Bits(), wide_ ? 200 : 4, seed % 2 == 0 ? release : "", log);
    }
  }

  void Run() {
    DrawOptions();
    Recover(0);
    if (wide_) Step({EnqueueOf(log_.NewTicket(), DrawWideTask(random_))});
    const double failure_percent = wide_ ? 0.5 : static_cast<double>(random_.Below(50));
    for (int64_t round = random_.Between(30, 200); round > 0 && ok(); --round) {
      Pass(random_.OneIn(8) ? random_.About(2 * kSecond) : random_.Between(0, 2) * kMilli);
      std::vector<Command> commands = Work(failure_percent);
      operator_.Act(&commands);
      if (random_.OneIn(50)) LoseWorker(&commands);
      random_.OneIn(40) ? Crash(std::move(commands)) : Step(std::move(commands));
      if (random_.OneIn(wide_ ? 40 : 10)) Audit();
    }
    if (repairs_ && ok()) Repair();
    Drain();
    if (ok()) CheckNothingIsLeft();
  }

 private:
  bool ok() const { return log_.problem.empty(); }
  void Need(const absl::Status& status) {
    if (!status.ok()) log_.Fail(status.ToString());
  }
  void Pass(Span time) {
    now_.wall += time;
    now_.elapsed += time;
  }

  void DrawOptions() {
    options_ = CoreOptions();
    options_.reclaim_window = 5 * kSecond;
    options_.queue_defaults.retry_policy.max_attempts = 2;
    if (random_.OneIn(4)) options_.queue_defaults.dead_retention = 10 * kSecond;
    if (!random_.OneIn(3)) options_.workflow_budget = static_cast<int>(random_.Between(1, 12)) * (wide_ ? 50 : 1);
    if (random_.OneIn(2)) options_.journal_cache_bytes = random_.Below(10'000);
    if (random_.OneIn(2)) options_.young_bytes = random_.OneIn(2) ? 0 : random_.Below(5'000);
    if (random_.OneIn(2) && !wide_) options_.block_cache_bytes = options_.block_bytes = 500;
    options_.checkpoint_bytes = 2'000;
    if (random_.OneIn(2) && !wide_) options_.checkpoint_piece_bytes = 500;
  }

  std::vector<Command> Work(double failure_percent) {
    std::vector<Command> commands;
    for (StepWorker& worker : workers_) worker.Act(failure_percent, &commands);
    return commands;
  }

  void Step(std::vector<Command> commands) {
    if (!ok()) return;
    std::vector<Command> all = oracle_.Queries();
    if (!std::exchange(subscribed_, true)) {
      for (const char* queue : kQueues) operator_.Prepare(queue, &all);
    }
    all.insert(all.end(), commands.begin(), commands.end());
    const CoreBatch& batch = in_flight_.emplace_back(core_->Step(absl::MakeSpan(all), now_));
    for (const LogFact& fact : batch.effects.facts) {
      if (fact.kind == LogFact::Kind::kRecordUnreadable) log_.Fail("unreadable: " + fact.text);
    }
    if (!batch.effects.task_events.empty()) last_end_ = now_.wall;
    oracle_.Observe(std::move(all), batch);
    log_.Trace("end of batch {} at {}", batch.sequence, now_.wall);
    idle_steps_ = batch.sequence == 0 && core_->next_deadline().wall <= now_.wall ? idle_steps_ + 1 : 0;
    if (idle_steps_ > 20) log_.Fail("the core spins without changing anything");
    Commit(random_.Below(3), /*respond=*/true);
  }

  // Leaves `keep` batches in flight.
  void Commit(size_t keep, bool respond) {
    for (; in_flight_.size() > keep; in_flight_.pop_front()) {
      const CoreBatch& batch = in_flight_.front();
      if (batch.sequence != 0) {
        Need(store_->Commit(batch.writes, true));
        core_->Committed();
      }
      if (!respond) continue;
      for (StepWorker& worker : workers_) worker.Receive(batch.effects);
      for (const Reply& reply : batch.effects.replies) Receive(reply);
    }
  }

  void Receive(const Reply& reply) {
    if (const auto* status = std::get_if<StatusReply>(&reply.value)) {
      drained_ = std::all_of(status->queues.begin(), status->queues.end(), [](const QueueView& queue) {
        const QueueCounters& counts = queue.counters;
        return counts.scheduled + counts.available + counts.running + counts.retryable + counts.blocked == 0;
      });
    } else if (const auto* explained = std::get_if<ExplainReply>(&reply.value)) {
      if (explained->state == State::kBlocked && explained->reasons.empty()) log_.Fail("a blocked task has no reason");
      for (const WaitReason& reason : explained->reasons) reasons_ += "\n" + reason.text;
    }
  }

  void LoseWorker(std::vector<Command>* commands) {
    log_.Trace("  a worker is lost");
    StepWorker& worker = random_.Pick(workers_);
    if (!random_.OneIn(4)) commands->emplace_back(SessionBroken{worker.stream()});
    worker.Crash();
  }

  void Recover(uint64_t epoch) {
    now_.elapsed = 0;
    auto core = BrokerCore::Recover(options_, *store_, now_, epoch);
    if (!core.ok()) return Need(core.status());
    core_ = *std::move(core);
    subscribed_ = false;
    for (StepWorker& worker : workers_) worker.Disconnect();
  }

  // The batches in flight are stored without a response, and the batch of `commands` is lost. For the core, a failover
  // differs from a restart in its epoch and options.
  void Crash(std::vector<Command> commands) {
    log_.Trace("crash");
    if (core_->Step(absl::MakeSpan(commands), now_).sequence != 0) log_.covered.insert("batch lost");
    if (!in_flight_.empty()) log_.covered.insert("response lost");
    Commit(0, /*respond=*/false);
    Pass(random_.About(kSecond));
    const bool failover = random_.OneIn(2);
    if (failover) DrawOptions();
    Recover(failover ? core_->epoch() + 2 : 0);
  }

  void Audit() {
    if (!subscribed_ || !ok()) return;
    Commit(0, /*respond=*/true);
    log_.Fail(Recount(options_, *store_));
    const auto recovered = BrokerCore::Recover(options_, *store_, now_);
    if (!recovered.ok()) return Need(recovered.status());
    if ((*recovered)->DebugState() == core_->DebugState()) return;
    log_.Fail(fmt::format("the core has\n{}a recovery gives\n{}", core_->DebugState(), (*recovered)->DebugState()));
  }

  void OnSaved(const SavedTask& task) override {
    log_.Trace("  saved {} {}", task.task.ToString(), task.note);
    if (task.state == State::kBlocked) log_.covered.insert("repair kept a blocked task");
    if (task.note.starts_with("its steps")) log_.covered.insert("repair lost a journal");
    if (task.note.starts_with("some of its steps")) log_.covered.insert("repair lost a step");
  }
  void OnLost(const LostTask& task) override { log_.Trace("  lost {}", task.task.ToString()); }

  void Repair() {
    Step({});
    Commit(0, /*respond=*/false);
    const double loss_percent = random_.OneIn(3) ? 0 : static_cast<double>(random_.Between(1, 30));
    std::vector<Family> families = {Family::kBlocks, Family::kTasks, Family::kIndex};
    // Without the deltas, young keys are lost too, and the store has outdated versions of them.
    if (random_.OneIn(3)) families.insert(families.end(), {Family::kDeltas, Family::kMeta});
    CommitBatch damage;
    for (const Family family : families) {
      Need(store_->Scan(family, "", "", [&](std::string_view key, std::string_view) {
        if (random_.Percent(loss_percent)) damage.Delete(family, key);
        return true;
      }));
    }
    Need(store_->Commit(damage, true));
    log_.Trace("repair after losing {}% of {} families", loss_percent, families.size());
    if (!damage.empty()) Pass(kMinute);  // new ids follow the clock if the old ones are lost
    auto repaired = std::make_unique<MemoryStore>();
    Need(RebuildStore(options_, *store_, now_.wall, repaired.get(), this).status());
    if (const std::string problems = Recount(options_, *repaired); !problems.empty())
      log_.Fail("repaired: " + problems);
    core_.reset();
    store_ = std::move(repaired);
    oracle_.Repaired(damage.empty());
    for (StepWorker& worker : workers_) worker.Crash();
    Recover(0);
  }

  // Healthy workers, time and the awaited signals must be enough to end every workflow.
  void Drain() {
    last_end_ = now_.wall;
    for (int round = 0; round < 4'000 && now_.wall < last_end_ + 5 * kMinute && !drained_ && ok(); ++round) {
      Pass(kSecond);
      std::vector<Command> commands = Work(0);
      if (round % 8 == 0) {
        SendAwaitedSignals(&commands);
        commands.emplace_back(StatusCommand{log_.NewTicket()});
      }
      Step(std::move(commands));
      if (round % 32 == 3) Audit();
    }
    if (drained_ || !ok()) return;
    reasons_.clear();
    std::vector<Command> commands;
    for (const ModelTask* task : oracle_.tasks()) commands.emplace_back(ExplainTaskCommand{log_.NewTicket(), task->id});
    Step(std::move(commands));
    Audit();
    log_.Fail("some workflows never end:" + reasons_);
  }

  void SendAwaitedSignals(std::vector<Command>* commands) {
    for (const ModelTask* task : oracle_.tasks()) {
      if (!task->is_workflow() || (task->status != ModelTask::kOpen && !repairs_)) continue;
      oracle_.Refresh(task->id);
      for (const v1::Step& step : task->view.steps()) {
        if (step.kind() != v1::STEP_KIND_SIGNAL || step.state() != v1::STEP_STATE_RUNNING || step.has_wake_time())
          continue;
        commands->emplace_back(operator_.Signal(task->id, step.name()));
      }
    }
  }

  void CheckNothingIsLeft() {
    Step({});
    // Deleting a task can leave work for later, such as the expiry of its history.
    for (int i = 0; i < 2; ++i) {
      Pass(1'000 * kHour);
      int steps = 0;
      do {
        Step({});
        if (++steps > 10'000) log_.Fail("the cleanup never ends");
      } while (ok() && core_->next_deadline().wall <= now_.wall);
      Audit();
    }
    if (!core_->young().empty()) log_.Fail("young keys are left");
    for (const Family family : {Family::kBlocks, Family::kTasks, Family::kIndex, Family::kHistory}) {
      Need(store_->Scan(family, "", "", [&](std::string_view key, std::string_view) {
        log_.Fail(fmt::format("a key is left in family {}: {}", static_cast<int>(family),
                              absl::CHexEscape(std::string(key))));
        return false;
      }));
    }
  }

  SimRandom random_;
  RunLog& log_;
  const bool wide_;
  const bool repairs_;
  Oracle oracle_;
  FlowOperator operator_;
  std::deque<StepWorker> workers_;
  CoreOptions options_;
  std::unique_ptr<MemoryStore> store_ = std::make_unique<MemoryStore>();
  std::unique_ptr<BrokerCore> core_;
  std::deque<CoreBatch> in_flight_;
  CoreNow now_{1'800'000'000 * kSecond, 0};
  bool subscribed_ = false;  // since the last recovery
  bool drained_ = false;
  Time last_end_ = 0;  // of any task
  int idle_steps_ = 0;
  std::string reasons_;  // from explanations
};

}  // namespace

void Simulate(uint64_t seed, RunLog& log) { FlowWorld(seed, log).Run(); }

}  // namespace penstock::broker::flowsim
