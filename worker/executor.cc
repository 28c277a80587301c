#include "worker/executor.h"

#include <algorithm>
#include <optional>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "client/middleware/apply.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/cgroup/limits.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/status.h"
#include "common/status_details.h"
#include "google/protobuf/message_lite.h"
#include "worker/crew.h"
#include "worker/follow_ups.h"
#include "worker/handler_run.h"
#include "worker/run_queue.h"
#include "worker/run_state.h"
#include "worker/steps/body.h"
#include "worker/steps/gate.h"
#include "worker/steps/journal.h"

namespace penstock {

namespace {

// The longest wait in one go. A condition variable's clock stands still while the machine is suspended; and glibc
// before 2.41 and Debian's 2.36-9+deb12u15 sometimes loses a signal (its bug 25847), and then nobody would be called.
constexpr absl::Duration kWaitInOneGo = absl::Seconds(10);

bool AsksToRunAgain(const Outcome& outcome) {
  return outcome.kind() == Outcome::Kind::kRelease || outcome.kind() == Outcome::Kind::kSnooze;
}

// After these a handler has next to no time: it runs beside another, or the process ends.
bool IsUrgent(CancelReason reason) { return reason == CancelReason::kLeaseLost || reason == CancelReason::kShutdown; }

// Waits until the run's output and costs are stored. Releases the lock meanwhile.
void FlushRun(TaskContext::Shared& run, Outcome* outcome) ABSL_EXCLUSIVE_LOCKS_REQUIRED(run.mu) {
  steps::Unlocked(run.mu, [&, output = run.output.get(), costs = run.costs.get()] {
    const absl::Duration start = ElapsedNow();
    if (output != nullptr) *outcome = output->Finish(std::move(*outcome), start);
    if (costs != nullptr) costs->Finish(*run.context, start);
  });
}

}  // namespace

void CancelRun(TaskContext::Shared* run, CancelReason reason) {
  std::optional<std::stop_source> stop;
  {
    MutexLock lock(run->mu);
    if (run->output != nullptr) run->output->OnCancel(reason);
    if (run->costs != nullptr) run->costs->OnCancel(reason);
    if (run->reason != CancelReason::kNone && !IsUrgent(reason)) return;
    run->reason = reason;
    run->interrupted |= reason == CancelReason::kShutdown && !run->returned.load(std::memory_order_relaxed);
    stop = run->stop;
  }
  run->changed.SignalAll();
  if (stop) stop->request_stop();  // calls the handler's callbacks
}

TaskContext::TaskContext(const TaskDelivery& task, std::shared_ptr<Shared> shared, absl::Time deadline, Sink& sink)
    : task_(task),
      shared_(std::move(shared)),
      deadline_(deadline == absl::InfiniteFuture() ? absl::InfiniteDuration() : ElapsedNow() + (deadline - WallNow())),
      sink_(sink) {}

absl::Time TaskContext::deadline() const {
  const int64_t restarted = shared_ != nullptr ? shared_->restarted_deadline_nanos.load(std::memory_order_relaxed) : 0;
  const absl::Duration end = restarted != 0 ? absl::Nanoseconds(restarted) : deadline_;
  return end == absl::InfiniteDuration() ? absl::InfiniteFuture() : WallNow() + (end - ElapsedNow());
}

CancelReason TaskContext::cancel_reason() const {
  MutexLock lock(shared_->mu);
  return shared_->reason;
}

const std::string& TaskContext::checkpoint() const {
  if (task_.follow_ups != nullptr) task_.follow_ups->EndRepeats();
  return task_.checkpoint;
}

absl::Status TaskContext::Check() const {
  switch (cancel_reason()) {
    case CancelReason::kNone:
      break;
    case CancelReason::kCancelled:
      return absl::CancelledError("the task was cancelled");
    case CancelReason::kLeaseLost:
      return absl::CancelledError("the task's lease was lost");
    case CancelReason::kTimeout:
      return absl::DeadlineExceededError("the attempt exceeded its run timeout");
    case CancelReason::kShutdown:
      return absl::CancelledError("the worker is shutting down");
  }
  return absl::OkStatus();
}

std::stop_token TaskContext::stop_token() const {
  std::optional<std::stop_source> stop;
  bool cancelled;
  {
    MutexLock lock(shared_->mu);
    if (!shared_->stop) shared_->stop.emplace();
    stop = shared_->stop;
    cancelled = shared_->reason != CancelReason::kNone;
  }
  // Whoever has seen the reason shall see the request, too: Cancel may not have come to it yet. Not under the lock, for
  // this may call the handler's callbacks.
  if (cancelled) stop->request_stop();
  return stop->get_token();
}

bool TaskContext::WaitForCancel(absl::Duration time) const {
  const absl::Duration until = ElapsedNow() + time;
  MutexLock lock(shared_->mu);
  while (shared_->reason == CancelReason::kNone && ElapsedNow() < until) {
    shared_->changed.WaitFor(shared_->mu, std::min(until - ElapsedNow(), kWaitInOneGo));
  }
  return shared_->reason != CancelReason::kNone;
}

void TaskContext::Progress(double percent, std::string text) {
  sink_.OnProgress(task_.id, task_.fencing_token, percent, std::move(text));
}

steps::Journal* TaskContext::ReplayingJournal() {
  steps::Journal* const replay = task_.has_steps ? OpenJournal().value_or(nullptr) : nullptr;
  if (replay == nullptr || steps::Body::Current(*replay) != nullptr || steps::Body::MayBeHelper(*replay))
    return nullptr;
  return replay;
}

void TaskContext::Log(std::string line) {
  if (steps::Journal* const replay = ReplayingJournal()) return replay->log.Add(std::move(line));
  sink_.OnLog(task_.id, task_.fencing_token, std::move(line));
}

void TaskContext::LogError(const std::string& message) const {
  LogFor("worker").error("{} task={}", message, task_.id.ToString());
  sink_.OnLog(task_.id, task_.fencing_token, message);
}

absl::Status TaskContext::Enqueue(std::string queue, std::string type, std::string payload, EnqueueOptions options) {
  return Enqueue(NewTask{std::move(queue), std::move(type), std::move(payload), std::move(options)});
}

absl::Status TaskContext::Enqueue(NewTask task) {
  RETURN_IF_ERROR(enqueue_chain::Apply(sink_.enqueue_middleware(), task));
  v1::TaskSpec spec;
  RETURN_IF_ERROR(RejectCallOptions(task));
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), &spec));
  if (spec.has_signal()) return InvalidField("signal", "is not allowed in a follow-up task; use a client");
  return EnqueueSpec(std::move(spec));
}

absl::Status TaskContext::Enqueue(std::string queue, std::string type, const google::protobuf::MessageLite& payload,
                                  EnqueueOptions options) {
  NewTask task{std::move(queue), std::move(type), "", std::move(options)};
  internal::SetPayload(internal::EncodeMessage(payload), &task);
  return Enqueue(std::move(task));
}

absl::Status TaskContext::EnqueueSpec(v1::TaskSpec spec) {
  if (spec.delay().seconds() < 0 || spec.delay().nanos() < 0) spec.clear_delay();
  RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), spec.mutable_headers()));
  RETURN_IF_ERROR(
      PropagateTrace(TraceOf(task_.headers), spec.mutable_headers()));  // when another thread of the handler's calls
  if (steps::Journal* const journal = JournalOf(*shared_)) {
    MutexLock lock(journal->mu);
    ASSIGN_OR_RETURN(steps::Body* const body, steps::FindEnqueuingBody(*journal, step_stop_.body));
    if (body != nullptr) return body->AddFollowUp(std::move(spec));
  }
  MutexLock lock(shared_->mu);
  if (shared_->follow_ups == nullptr) shared_->follow_ups = std::make_shared<FollowUps>();
  return shared_->follow_ups->Add(std::move(spec));
}

absl::StatusOr<steps::Journal*> TaskContext::OpenJournal() {
  if (sink_.step_transport() == nullptr)
    return absl::UnimplementedError("durable steps need a Worker with the option durable_steps");
  MutexLock lock(shared_->mu);
  if (shared_->journal == nullptr) {
    shared_->journal =
        std::make_unique<steps::Journal>(*shared_, sink_, task_, [&sink = sink_, &task = task_, run = shared_.get()] {
          sink.OnLeaseLost(task.id, task.fencing_token);
          CancelRun(run, CancelReason::kLeaseLost);
        });
  }
  return shared_->journal.get();
}

// Kept alive by its threads.
struct Executor::Shared : std::enable_shared_from_this<Shared> {
  using Key = std::pair<TaskId, uint64_t>;
  using Runs = std::vector<std::shared_ptr<TaskContext::Shared>>;

  Shared(int slots, std::map<std::string, RawHandler> handlers_in, std::shared_ptr<Observer> observer_in,
         std::map<std::string, Batch> batches_in)
      : handlers(std::move(handlers_in)),
        batches(std::move(batches_in)),
        observer(std::move(observer_in)),
        threads_max(slots),
        queue(OptionsOf(batches)),
        crew(cgroup::ProcessLimits().cpus),
        free_slots(slots) {}
  static std::map<std::string, BatchOptions> OptionsOf(const std::map<std::string, Batch>& batches) {
    std::map<std::string, BatchOptions> options;
    for (const auto& [type, batch] : batches) options[type] = batch.options;
    return options;
  }

  const std::map<std::string, RawHandler> handlers;
  const std::map<std::string, Batch> batches;
  const std::shared_ptr<Observer> observer;
  const int threads_max;

  Mutex mu;
  CondVar changed;  // there is work, or the end has come
  CondVar ended;    // a thread has ended
  RunQueue queue ABSL_GUARDED_BY(mu);
  Crew crew ABSL_GUARDED_BY(mu);
  // Of runs under way.
  absl::flat_hash_map<Key, std::shared_ptr<TaskContext::Shared>> running ABSL_GUARDED_BY(mu);
  std::set<Key> replaced ABSL_GUARDED_BY(mu);  // runs that hold a thread but no slot
  int free_slots ABSL_GUARDED_BY(mu);
  int sleeping ABSL_GUARDED_BY(mu) = 0;
  bool waking ABSL_GUARDED_BY(mu) = false;  // a thread was called and has not come yet
  // When a sleeper wakes by itself, for a batch will be due then, or the crew may be stuck; infinite: none does.
  absl::Duration watched ABSL_GUARDED_BY(mu) = absl::InfiniteDuration();
  int threads ABSL_GUARDED_BY(mu) = 0;
  int busy ABSL_GUARDED_BY(mu) = 0;  // threads in a handler, or about to be
  bool stopping ABSL_GUARDED_BY(mu) = false;

  void StartThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  void Work();
  // Waits for work; see Work.
  void Sleep() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Calls one more thread if there is work for it, or an earlier time to wait for than anybody does. One call at a
  // time: who comes calls the next, so that short tasks are not scattered over all threads, and long ones still reach
  // all of them. True: `changed` is to be signalled.
  bool CallOne(absl::Duration now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Runs `tasks` and says how each ended.
  void Run(std::vector<TaskDelivery>& tasks, Runs& runs, std::vector<Ended>* ended_runs);
  // When one more thread has something to do: now, or later, when it is to look again; infinite: not as things are.
  absl::Duration NextTurn(absl::Duration now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
};

Executor::Executor(int slots, std::map<std::string, RawHandler> handlers, std::shared_ptr<Observer> observer,
                   std::map<std::string, Batch> batches)
    : shared_(std::make_shared<Shared>(slots, std::move(handlers), std::move(observer), std::move(batches))) {}

Executor::~Executor() { Stop(); }

void Executor::Submit(std::vector<TaskDelivery> tasks) {
  bool call;
  {
    MutexLock lock(shared_->mu);
    if (shared_->stopping) return;
    const absl::Duration now = ElapsedNow();
    for (TaskDelivery& task : tasks) shared_->queue.Add(std::move(task), now);
    call = shared_->CallOne(now);
  }
  if (call) shared_->changed.Signal();
}

void Executor::Cancel(TaskId task, uint64_t token, CancelReason reason) {
  std::shared_ptr<TaskContext::Shared> run;
  {
    MutexLock lock(shared_->mu);
    auto found = shared_->running.find({task, token});
    if (found == shared_->running.end()) return;
    run = found->second;
  }
  CancelRun(run.get(), reason);
}

void Executor::ReplaceSlot(TaskId task, uint64_t token) {
  MutexLock lock(shared_->mu);
  if (!shared_->running.contains({task, token}) || !shared_->replaced.emplace(task, token).second) return;
  ++shared_->free_slots;
  if (shared_->CallOne(ElapsedNow())) shared_->changed.Signal();
}

void Executor::Clear() {
  MutexLock lock(shared_->mu);
  shared_->queue.Clear();
}

void Executor::Stop() {
  {
    MutexLock lock(shared_->mu);
    shared_->stopping = true;
    shared_->queue.Clear();
  }
  shared_->changed.SignalAll();
  MutexLock lock(shared_->mu);
  while (shared_->threads > shared_->busy) shared_->ended.Wait(shared_->mu);
}

void Executor::Shared::StartThread() {
  try {
    // Detached: a handler that never returns must not keep the process from ending. Stop waits for the others.
    std::thread([self = shared_from_this()] { self->Work(); }).detach();
  } catch (const std::system_error& error) {
    // The machine has no more threads to give. Those that there are do the work, later.
    LogFor("worker").error("cannot start a thread for a handler threads={} reason=\"{}\"", threads, error.what());
    return;
  }
  ++threads;
  waking = true;
}

absl::Duration Executor::Shared::NextTurn(absl::Duration now) {
  if (!queue.Ready(free_slots, now)) return queue.NextDue(free_slots, now);
  return crew.Suffices(now) ? now + Crew::kLook : now;
}

bool Executor::Shared::CallOne(absl::Duration now) {
  if (waking || stopping || queue.empty() || free_slots <= 0) return false;
  const absl::Duration next = NextTurn(now);
  if (next > now && next >= watched) return false;
  if (sleeping > 0) return waking = true;
  if (threads < threads_max + static_cast<int>(replaced.size())) StartThread();
  return false;
}

void Executor::Shared::Sleep() {
  const absl::Duration now = ElapsedNow();
  const absl::Duration due = NextTurn(now);
  ++sleeping;
  if (due >= watched) {
    changed.WaitFor(mu, kWaitInOneGo);
  } else {
    watched = due;
    changed.WaitFor(mu, std::min(due - now, kWaitInOneGo));
    // Another may watch a later time; who calls the next does not know, and has one more look at most.
    if (watched == due) watched = absl::InfiniteDuration();
  }
  --sleeping;
  waking = false;
}

void Executor::Shared::Work() {
  std::vector<Ended> done;  // and not told yet
  std::vector<TaskDelivery> next;
  Runs runs;
  Crew::Member member;
  bool is_new = true;
  while (true) {
    next.clear();
    runs.clear();
    bool call = false;
    {
      MutexLock lock(mu);
      absl::Duration now = ElapsedNow();
      if (std::exchange(is_new, false)) waking = false;
      if (!done.empty()) {
        --busy;
        crew.OnEnd(&member, done.front().ran);
        for (const Ended& run : done) {
          running.erase({run.task, run.token});
          if (replaced.erase({run.task, run.token}) == 0) ++free_slots;
        }
      }
      while (true) {
        if (!stopping && !crew.Suffices(now)) queue.Take(free_slots, now, &next);
        // What has ended is told before this thread sleeps.
        if (!next.empty() || !done.empty()) break;
        if (stopping) {
          --threads;
          ended.SignalAll();
          return;
        }
        Sleep();
        now = ElapsedNow();
      }
      if (!next.empty()) {
        ++busy;
        crew.OnBegin(&member, now);
        free_slots -= static_cast<int>(next.size());
        for (const TaskDelivery& task : next) {
          runs.push_back(std::make_shared<TaskContext::Shared>());
          running[{task.id, task.fencing_token}] = runs.back();
        }
      }
      call = CallOne(now);
    }
    if (call) changed.Signal();
    const std::vector<bool> start = observer->OnTurn(done, next);
    done.clear();
    if (next.empty()) continue;
    if (std::find(start.begin(), start.end(), false) != start.end()) {
      MutexLock lock(mu);
      for (size_t i = next.size(); i-- > 0;) {
        if (start[i]) continue;
        ++free_slots;
        running.erase({next[i].id, next[i].fencing_token});
        next.erase(next.begin() + static_cast<ptrdiff_t>(i));
        runs.erase(runs.begin() + static_cast<ptrdiff_t>(i));
      }
      if (next.empty()) {
        --busy;
        crew.OnEnd(&member, absl::ZeroDuration());
        continue;
      }
      if (CallOne(ElapsedNow())) changed.Signal();  // slots came free
    }
    Run(next, runs, &done);
  }
}

void Executor::Shared::Run(std::vector<TaskDelivery>& tasks, Runs& runs, std::vector<Ended>* ended_runs) {
  std::vector<TaskContext> contexts;
  contexts.reserve(tasks.size());
  for (size_t i = 0; i < tasks.size(); ++i) {
    const absl::Duration timeout = tasks[i].run_timeout;
    runs[i]->context = &contexts.emplace_back(
        tasks[i], runs[i], timeout > absl::ZeroDuration() ? WallNow() + timeout : absl::InfiniteFuture(), *observer);
    if (tasks[i].follow_ups != nullptr) {
      MutexLock lock(runs[i]->mu);
      runs[i]->stored_follow_ups = tasks[i].follow_ups->inherited;
      runs[i]->follow_ups = tasks[i].follow_ups;
    }
  }
  const std::string& type = tasks.front().type;
  std::vector<Outcome> outcomes;
  const absl::Duration begin = ElapsedNow();
  if (const auto batch = batches.find(type); batch != batches.end()) {
    std::vector<RawBatchTask> items;
    items.reserve(tasks.size());
    for (size_t i = 0; i < tasks.size(); ++i) items.push_back({contexts[i], tasks[i].payload});
    outcomes = RunBatch(batch->second.handler, items);
  } else if (const auto handler = handlers.find(type); handler != handlers.end()) {
    const TraceScope scope(TraceOf(tasks.front().headers));
    outcomes.push_back(RunHandler(handler->second, contexts.front(), tasks.front().payload));
  } else {
    outcomes.push_back(Outcome::Retry({"no handler", "this worker has no handler for " + type, ""}));
  }
  for (const auto& run : runs) run->returned.store(true, std::memory_order_relaxed);
  const absl::Duration ran = ElapsedNow() - begin;
  for (size_t i = 0; i < tasks.size(); ++i) {
    steps::Journal* const journal = JournalOf(*runs[i]);
    // Without the lock, because it may call the broker.
    if (journal != nullptr) {
      outcomes[i] = journal->Finish(std::move(outcomes[i]));
    } else if (!tasks[i].first_step.empty() && observer->step_transport() != nullptr) {
      outcomes[i] = steps::EndWithUncalledStep(tasks[i].first_step, std::move(outcomes[i]), "");
    }
    {
      MutexLock lock(runs[i]->mu);
      runs[i]->ended = true;
      if (runs[i]->attaching > 0 && outcomes[i].kind() == Outcome::Kind::kDone) {
        outcomes[i] =
            Outcome::Retry({"files", "the handler returned during a call of Attach; join its thread first", ""});
      }
      while (runs[i]->attaching > 0) runs[i]->changed.Wait(runs[i]->mu);  // those calls use the task
      if (runs[i]->output != nullptr || runs[i]->costs != nullptr) FlushRun(*runs[i], &outcomes[i]);
      const bool shutdown = runs[i]->reason == CancelReason::kShutdown;
      if (runs[i]->interrupted || (shutdown && outcomes[i].kind() == Outcome::Kind::kCancelled)) {
        // A handler that was asked to stop may have returned early, so its outcome says nothing about its task.
        outcomes[i] = AsksToRunAgain(outcomes[i]) ? Outcome::Release() : Outcome::Interrupted();
      } else if (outcomes[i].kind() == Outcome::Kind::kDone) {
        outcomes[i].follow_ups_ = std::move(runs[i]->follow_ups);
      } else if (runs[i]->reason != CancelReason::kNone && !shutdown) {
        outcomes[i] = Outcome::Cancelled();
      }
    }
    ended_runs->push_back({tasks[i].id, tasks[i].fencing_token, std::move(outcomes[i]), ran});
  }
}

}  // namespace penstock
