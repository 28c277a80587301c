#include "worker/steps/step_call.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/strip.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/status.h"
#include "common/unavailable_result.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/steps/body.h"
#include "worker/steps/emit.h"
#include "worker/steps/gate.h"
#include "worker/steps/scheduler.h"

namespace penstock::steps {
namespace {

constexpr size_t kNameBytesMax = 256;

std::string KindName(v1::StepKind kind) {
  return absl::AsciiStrToLower(absl::StripPrefix(v1::StepKind_Name(kind), "STEP_KIND_"));
}

// How a call differs from its stored step, or an empty string.
std::string FindChange(const v1::Step& stored, const StepShape& shape) {
  if (stored.kind() != shape.kind) {
    return fmt::format("its kind changed from {} to {}", KindName(stored.kind()), KindName(shape.kind));
  }
  const bool running = stored.state() == v1::STEP_STATE_RUNNING;
  if (running && shape.kind == v1::STEP_KIND_SIGNAL && stored.type() != shape.signal) {
    return fmt::format("its signal changed from {} to {}", stored.type(), shape.signal);
  }
  if (shape.kind != v1::STEP_KIND_SELECT) return "";
  const auto is_kept = [&](const v1::Step::Case& old) {
    return std::ranges::any_of(shape.cases, [&](const v1::Step::Case& each) {
      return each.name() == old.name() && each.kind() == old.kind() &&
             (each.kind() != v1::STEP_KIND_SIGNAL || each.type() == old.type());
    });
  };
  if (running && (stored.cases_size() != std::ssize(shape.cases) ||
                  !std::all_of(stored.cases().begin(), stored.cases().end(), is_kept))) {
    return "its cases changed while it was waiting";
  }
  const auto has_won = [&](const v1::Step::Case& each) { return each.name() == stored.winner(); };
  if (stored.winner().empty() || std::ranges::any_of(shape.cases, has_won)) return "";
  return "its case " + stored.winner() + " has won, but was removed";
}

}  // namespace

StepCall::StepCall(Journal& journal, const std::string& name, StepShape shape, std::stop_token stop)
    : journal_(journal),
      scope_(journal),
      shape_(std::move(shape)),
      stop_(std::move(stop)),
      run_stop_(journal.connection.context().stop_token()),
      on_stop_(stop_, [this] { OnStopRequest(); }),
      on_run_stop_(run_stop_, [&journal] {
        MutexLock lock(journal.mu);
        journal.Changed();
      }) {
  open_.name = name;
  open_.kind = shape_.kind;
  open_.thread = scope_.thread();
  open_.signal = shape_.signal;
  for (const v1::Step::Case& each : shape_.cases) {
    if (each.kind() == v1::STEP_KIND_SIGNAL) open_.signal_cases.push_back(each.name());
  }
}

StepCall::~StepCall() {
  if (open_.entry == nullptr) return;
  MutexLock lock(journal_.mu);
  open_.thread->place = Participant::Place::kTransit;
  open_.thread->step = nullptr;
  open_.entry->returned = true;
  v1::Step().Swap(&open_.entry->step);
  journal_.open.erase(position_);
}

// Runs on the thread that requests the stop.
void StepCall::OnStopRequest() {
  MutexLock lock(journal_.mu);
  const Participant* const requester = journal_.CurrentThread();
  open_.cancelled = true;
  open_.cancelled_from_outside = requester == nullptr || requester->step != nullptr;
  journal_.Changed();
}

bool StepCall::IsLastDefer() {
  return open_.kind == v1::STEP_KIND_DEFER && !journal_.finished && journal_.awaited.empty() &&
         journal_.connection.context().cancelled();
}

absl::Status StepCall::CheckMayStart() {
  if (IsLastDefer()) return absl::OkStatus();
  open_.thread->suspended |= !journal_.awaited.empty();
  RETURN_IF_ERROR(journal_.Interruption());
  return journal_.connection.CheckCancelled();
}

absl::Status StepCall::RefuseCaller() {
  const Participant* const thread = journal_.CurrentThread();
  const Body* const body = Body::Current(journal_);
  std::string outer = body != nullptr ? body->step() : "";
  if (thread != nullptr && thread->step != nullptr) outer = thread->step->name;
  // An unknown thread may work for any body.
  for (OpenStep* step : journal_.open) step->discarded |= outer.empty() || step->name == outer;
  return StopIfInvalid(absl::FailedPreconditionError(
      outer.empty()
          ? "it was called on another thread, whose order a replay cannot repeat; call it in the handler or "
            "in a branch of context.Parallel, or use Select or Map"
          : "it was called inside step " + outer + ", which a replay skips; call it before or after that step"));
}

absl::Status StepCall::Begin(const std::function<absl::Status()>& prepare) {
  MutexLock lock(journal_.mu);
  if (open_.thread == nullptr) return RefuseCaller();
  journal_.step_called = true;
  if (journal_.starting_branches.erase(open_.thread->path) > 0) journal_.Changed();
  // After Parallel, a thread can be suspended and still handle the error of another branch.
  if (open_.thread->suspended) journal_.failures.OnStep(*open_.thread);
  RETURN_IF_ERROR(CheckMayStart());
  RETURN_IF_ERROR(StopIfInvalid(CheckStepName(name())));
  RETURN_IF_ERROR(Unlocked(journal_.mu, [&] { return journal_.Load(name()); }));
  RETURN_IF_ERROR(Claim());
  if (open_.kind != v1::STEP_KIND_RUN && !HasEnded(step_)) {
    if (open_.cancelled && IsPending(step_)) return StepCancelledStatus(name());
    // Outside Parallel, only a timer or another thread could request the stop.
    if (!open_.cancelled && stop_.stop_possible() && stop_ != run_stop_ && open_.thread->path.empty()) {
      return RefuseOutsideStop(journal_, open_);
    }
  }
  if (IsPending(step_)) {
    if (prepare) RETURN_IF_ERROR(Unlocked(journal_.mu, prepare));
    RETURN_IF_ERROR(AwaitGate());
  }
  const bool is_new = open_.reserved > 0;
  Unlocked(journal_.mu, [&] { is_new ? journal_.log.OnNewStep() : journal_.log.OnStoredStep(step_); });
  if (!open_.cancelled) journal_.failures.OnStep(*open_.thread);
  RETURN_IF_ERROR(CheckMayStart());
  KeepOutput(journal_);
  return absl::OkStatus();
}

absl::Status StepCall::Claim() {
  const bool is_new = !journal_.history.Contains(name());
  History::Entry& entry = journal_.history.FindOrAdd(name(), open_.kind);
  if (std::exchange(entry.claimed, true)) {
    return StopIfInvalid(absl::InvalidArgumentError("the name is used twice in one run; give each step a unique name"));
  }
  open_.entry = &entry;
  open_.thread->step = &open_;
  open_.origin.set_after_sequence(journal_.seen);
  open_.reserved = is_new ? 1 + static_cast<uint32_t>(shape_.cases.size()) : 0;
  position_ = journal_.open.insert(journal_.open.end(), &open_);
  step_ = entry.step;
  if (const std::string change = FindChange(step_, shape_); !change.empty()) return StopAsMismatch(change);
  matched_ = open_.kind != v1::STEP_KIND_MAP || IsPending(step_);
  if (matched_) journal_.history.MarkCalled(entry);
  return absl::OkStatus();
}

absl::Status StepCall::AwaitGate() {
  if (!PassesGate(journal_, open_, /*all_blocked=*/false)) {
    open_.gated = true;
    RETURN_IF_ERROR(Park(journal_, open_));
  }
  if (!open_.replaces.empty()) {
    open_.reserved = 0;
    matched_ = false;  // the response has its place in the history
  }
  if (open_.reserved == 0) return absl::OkStatus();
  uint32_t needed = 0;
  for (const OpenStep* step : journal_.open) needed += step->gated ? 0 : step->reserved;
  if (needed <= journal_.history.steps_left()) return absl::OkStatus();
  return StopIfInvalid(
      absl::InvalidArgumentError("the task has reached its limit of steps; use Map, or continue in a follow-up task"));
}

absl::Status StepCall::StopAsMismatch(const std::string& change) {
  return journal_.connection.StopIf(
      Stop::kMismatch, name(),
      absl::FailedPreconditionError(change + "; roll back the change, or guard it with context.Patched(name)"));
}

absl::Status StepCall::Apply(v1::ApplyStepRequest& request) {
  request.set_name(name());
  *request.mutable_origin() = open_.origin;
  MutexLock lock(journal_.mu);
  if (request.has_signal()) request.mutable_signal()->set_replaces(open_.replaces);
  // A body has already had its effect, so its outcome is stored even if another thread has ended the run.
  if (!request.has_run() && !IsLastDefer()) RETURN_IF_ERROR(journal_.Interruption());
  if (request.has_run() && !request.run().has_error()) KeepOutput(journal_);
  open_.phase = OpenStep::Phase::kStarting;
  if (matched_) open_.thread->place = Participant::Place::kStep;
  journal_.Changed();
  RETURN_IF_ERROR(journal_.Apply(name(), request));
  if (IsPending(step_) && !request.has_start() && !request.run().has_error() && open_.replaces.empty()) {
    journal_.connection.OnAttemptsReset();
  }
  open_.reserved = 0;
  open_.has_result = request.has_run();
  step_ = open_.entry->step;
  return absl::OkStatus();
}

void StepCall::EnterBody() {
  MutexLock lock(journal_.mu);
  matched_ = true;
  journal_.history.MarkCalled(*open_.entry);
  open_.phase = OpenStep::Phase::kInBody;
  open_.thread->place = Participant::Place::kStep;
  journal_.Changed();
}

bool StepCall::discarded() {
  MutexLock lock(journal_.mu);
  return open_.discarded;
}

absl::Status StepCall::AwaitBackoff(bool suspend) {
  const absl::Duration delay = FromProto(step_.retry_delay());
  if (delay <= absl::ZeroDuration()) return absl::OkStatus();
  MutexLock lock(journal_.mu);
  if (!suspend) open_.retry_at = ElapsedNow() + delay;
  const absl::Status status = Park(journal_, open_);
  open_.retry_at = absl::InfiniteDuration();
  return status == StepCancelledStatus(name()) ? absl::OkStatus() : status;
}

absl::Status StepCall::AwaitOutcome() {
  const bool completed_here =
      step_.state() == v1::STEP_STATE_COMPLETED && (open_.has_result || open_.kind == v1::STEP_KIND_DEFER);
  {
    MutexLock lock(journal_.mu);
    if (absl::Status status = Park(journal_, open_); !status.ok()) {
      // The handler of a cancelled run must learn of a finished step, to defer its compensation.
      const bool cancelled = !IsSuspended(status) && journal_.connection.context().cancelled();
      return completed_here && cancelled ? absl::OkStatus() : status;
    }
    step_.Swap(&open_.entry->step);
  }
  journal_.log.OnOutcome(step_.sequence());
  return absl::OkStatus();
}

absl::Status StepCall::AwaitSuccess() {
  RETURN_IF_ERROR(AwaitOutcome());
  if (step_.state() == v1::STEP_STATE_COMPLETED) return absl::OkStatus();
  absl::Status failure = ChildFailedStatus(name(), step_.task_id(), step_.error());
  NoteFailure(std::string(failure.message()), "");
  return failure;
}

void StepCall::NoteFailure(std::string message, std::string loss, bool expected) {
  MutexLock lock(journal_.mu);
  if (!loss.empty() && step_.sequence() <= journal_.history.loaded()) journal_.error_loss = loss;
  journal_.failures.Add({name(), std::move(message), std::move(loss), step_.handled(), step_.attempts()}, *open_.thread,
                        expected);
}

absl::Status CheckStepName(const std::string& name) {
  if (!name.empty() && name.size() <= kNameBytesMax && name.front() != '$' && IsUtf8(name) &&
      std::none_of(name.begin(), name.end(), absl::ascii_iscntrl)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "the name must be 1 to 256 bytes of UTF-8, without control characters or a leading '$'");
}

absl::Status ChildFailedStatus(const std::string& step, const std::string& task_id, const v1::TaskError& error) {
  return ChildFailedStatus({step, TaskId::Parse(task_id).value_or(TaskId()), error.type(), error.message()});
}

absl::Status FillChild(NewTask task, Connection& connection, v1::TaskSpec* spec) {
  if (task.queue.empty()) task.queue = connection.context().queue();
  RETURN_IF_ERROR(connection.ApplyMiddleware(task));
  RETURN_IF_ERROR(RejectCallOptions(task));
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), spec));
  RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), spec->mutable_headers()));
  return absl::OkStatus();
}

StepValue TakeValue(v1::StepValue* value) { return {std::move(*value->mutable_data()), value->content_type()}; }

absl::StatusOr<StepValue> TakeChildValue(const std::string& step, v1::StepValue* value) {
  if (!IsUnavailableResult(value->content_type())) return TakeValue(value);
  return StoppedStatus(
      Stop::kMismatch, step,
      absl::FailedPreconditionError("a child completed, but its result is unavailable; run it again with "
                                    "`penstock workflow retry ID --from " +
                                    step + "`"));
}

}  // namespace penstock::steps
