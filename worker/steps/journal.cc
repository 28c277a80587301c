#include "worker/steps/journal.h"

#include <utility>

#include "absl/strings/match.h"
#include "common/status.h"
#include "worker/run_state.h"
#include "worker/steps/gate.h"

namespace penstock::steps {

Journal::Journal(TaskContext::Shared& run, TaskContext::Sink& sink, const TaskDelivery& task,
                 std::function<void()> on_lease_lost)
    : connection(run, sink, std::move(on_lease_lost)),
      log(connection, task.has_steps),
      handler_id(run.handler_thread),
      threads{{handler_id, {.id = handler_id}}},
      first_step_(task.first_step) {}

absl::Status Journal::Load(const std::string& step) {
  MutexLock load_lock(load_mu_);
  if (loaded_) return *loaded_;
  absl::StatusOr<v1::ReadStepsResponse> stored = connection.ReadSteps(step);
  loaded_ = stored.status();
  if (!stored.ok()) return stored.status();
  log.OnLoad(*stored);
  MutexLock lock(mu);
  for (const std::string& name : stored->patches()) patches_[name] = true;
  history.Load(*std::move(stored));
  return absl::OkStatus();
}

absl::Status Journal::Apply(const std::string& step, v1::ApplyStepRequest& request) {
  if (!request.has_run()) {
    for (std::string& name : failures.Handled()) request.add_handled(std::move(name));
  }
  for (const std::string& name : unstored_patches_) request.add_patches(name);
  ++requests;
  absl::StatusOr<v1::ApplyStepResponse> response = Unlocked(mu, [&] { return connection.Apply(step, request); });
  --requests;
  Changed();
  RETURN_IF_ERROR(response.status());
  if (!request.has_poll()) {
    last_poll.reset();
    for (const std::string& name : request.patches()) unstored_patches_.erase(name);
  }
  history.Record(*std::move(response));
  for (const std::string& name : request.handled()) failures.MarkFinal(name);
  return absl::OkStatus();
}

bool Journal::Patched(const std::string& name) {
  const auto [patch, is_new] = patches_.try_emplace(name, history.FirstUncalled() == nullptr);
  if (is_new && patch->second) unstored_patches_.insert(name);
  return patch->second;
}

Participant* Journal::CurrentThread() {
  const auto found = threads.find(CurrentThreadId());
  return found == threads.end() ? nullptr : &found->second;
}

void Journal::Changed() {
  ++version;
  if (driver != nullptr) driver->wake.Signal();
  changed.SignalAll();
}

absl::Status Journal::Interruption() {
  RETURN_IF_ERROR(connection.halt_status());
  if (!awaited.empty()) return SuspendedStatus();
  return finished ? absl::CancelledError("the handler has returned") : absl::OkStatus();
}

Outcome Journal::Finish(Outcome outcome) {
  {
    MutexLock lock(mu);
    finished = true;
    Changed();
    while (calls > 0) changed.Wait(mu);
    if (!connection.halt_outcome() && !outcome.stopped()) outcome = Decide(std::move(outcome));
  }
  if (std::optional<Outcome> halt = connection.halt_outcome()) outcome = *std::move(halt);
  log.OnEnd(!outcome.awaited_steps().empty() || outcome.stop().reason == Stop::kMismatch);
  return outcome;
}

Outcome Journal::Decide(Outcome outcome) {
  const bool failed = (outcome.kind() == Outcome::Kind::kRetry || outcome.kind() == Outcome::Kind::kReject) &&
                      !absl::StrContains(outcome.error().message, SuspendedStatus().message());
  const Failure* const cause = failed ? failures.FindCause(outcome.error()) : nullptr;
  const Participant& handler = threads.at(handler_id);
  // Any other error may be the handler's translation of the suspension.
  const bool overrides_suspension = failed && (handler.joined_failure || outcome.child_failed() ||
                                               failures.any_unhandled() || (cause != nullptr && !handler.suspended));
  if (!awaited.empty() && !overrides_suspension) return Suspend();
  const std::string explanation = cause != nullptr ? ExplainPermanent(*cause) : "";
  if (!explanation.empty()) {
    Outcome rejection = Outcome::Reject(outcome.error());
    rejection.child_failed_ = outcome.child_failed();
    outcome = std::move(rejection);
  }
  const std::string* uncalled = history.FirstUncalled(seen);
  if (!step_called && !first_step_.empty()) uncalled = &first_step_;
  if (uncalled != nullptr) return EndWithUncalledStep(*uncalled, std::move(outcome), error_loss);
  if (!explanation.empty()) outcome.error_.message += "; " + explanation;
  if (outcome.kind() != Outcome::Kind::kDone || abandoned_map.empty()) return outcome;
  return Outcome::Retry({"step",
                         "the handler returned while step " + abandoned_map +
                             " was unfinished; return the error of its source, or load the items in a step",
                         ""});
}

Outcome Journal::Suspend() {
  if (!failures.Handled().empty()) {
    v1::ApplyStepRequest request;
    request.mutable_poll()->set_seen(history.known());
    for (const std::string& name : signal_waits) request.mutable_poll()->add_waits(name);
    if (const absl::Status status = Apply(awaited.front(), request); !status.ok()) return Outcome::FromStatus(status);
  }
  Outcome suspension(Outcome::Kind::kSnooze);
  suspension.awaited_steps_ = awaited;
  return suspension;
}

ThreadScope::ThreadScope(Journal& journal) : journal_(journal) {
  MutexLock lock(journal_.mu);
  ++journal_.calls;
  Participant* const thread = journal_.CurrentThread();
  if (thread == nullptr || thread->place != Participant::Place::kHandler) return;
  thread_ = thread;
  thread_->place = Participant::Place::kTransit;
  thread_->joined_failure = false;
}

ThreadScope::~ThreadScope() {
  MutexLock lock(journal_.mu);
  if (thread_ != nullptr) {
    thread_->place = Participant::Place::kHandler;
    thread_->in_handler_since = ElapsedNow();
  }
  --journal_.calls;
  journal_.Changed();
}

}  // namespace penstock::steps
