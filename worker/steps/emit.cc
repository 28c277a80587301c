#include "worker/steps/emit.h"

#include <utility>

#include "common/status.h"
#include "worker/steps/body.h"

namespace penstock::steps {
namespace {

constexpr absl::Duration kBranchStartMax = absl::Seconds(2);

// The step whose body has presumably started the calling thread, or an empty string.
absl::StatusOr<std::string> FindHelpedStep(Journal& journal, pid_t creator) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const OpenStep* found = nullptr;
  for (const OpenStep* step : journal.open) {
    if (step->kind != v1::STEP_KIND_RUN || step->phase != OpenStep::Phase::kInBody) continue;
    if (journal.threads.contains(creator) && step->thread->id != creator) continue;
    if (found != nullptr && found->thread != step->thread) {
      return absl::FailedPreconditionError(
          "the item may belong to step " + found->name + " or " + step->name +
          "; emit it on the body's thread, or through a context that the body has created with WithStopToken");
    }
    found = step;
  }
  return found == nullptr ? std::string() : found->name;
}

// Replays recognize items by their order. Branches start concurrently, so each lets the earlier ones reach a step.
void AwaitEarlierBranches(Journal& journal, const Participant& thread) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const absl::Duration deadline = ElapsedNow() + kBranchStartMax;
  while (journal.starting_branches.contains(thread.path) && *journal.starting_branches.begin() != thread.path) {
    if (journal.changed.WaitFor(journal.mu, deadline - ElapsedNow())) continue;
    journal.starting_branches.clear();
    journal.branch_overtaken = true;
    journal.Changed();
  }
}

}  // namespace

absl::Status EmitItem(Journal& journal, const StopScope& scope, worker_output::Writer& writer, std::string json) {
  if (const Body* const body = Body::Current(journal)) return writer.Emit(std::move(json), {body->step()});

  worker_output::ItemOrigin origin;
  const auto emit = [&] { return writer.Emit(std::move(json), origin); };
  MutexLock lock(journal.mu);
  if (scope.body != 0) {
    ASSIGN_OR_RETURN(const Body* const body, FindBody(journal, scope.body));
    origin.step = body->step();
    return Unlocked(journal.mu, emit);
  }
  if (!journal.threads.contains(CurrentThreadId())) {
    ASSIGN_OR_RETURN(origin.step, FindHelpedStep(journal, scope.creator));
    if (origin.step.empty() && journal.step_called && scope.creator != journal.handler_id) {
      return absl::FailedPreconditionError(
          "the step of this thread's item is unknown; emit it in the body of a step, or through a context that the "
          "handler has created with WithStopToken");
    }
    origin.after_sequence = journal.seen;
    return Unlocked(journal.mu, emit);
  }
  // While this thread waits, the scheduler must neither deliver the next outcome nor suspend the run.
  Participant& thread = *journal.CurrentThread();
  const Participant::Place place = std::exchange(thread.place, Participant::Place::kTransit);
  AwaitEarlierBranches(journal, thread);
  origin.after_sequence = journal.seen;
  const bool unordered = thread.id != journal.handler_id && journal.step_called &&
                         (thread.seen != journal.seen || journal.branch_overtaken);
  const absl::Status status = unordered ? absl::FailedPreconditionError(
                                              "a replay could repeat or skip this item, because concurrent threads "
                                              "work outside steps; emit it in the body of a step")
                                        : Unlocked(journal.mu, emit);
  thread.place = place;
  journal.Changed();
  return status;
}

void KeepOutput(Journal& journal) {
  worker_output::Writer* const writer = journal.connection.output();
  if (writer == nullptr || !journal.Interruption().ok() || journal.connection.context().cancelled()) return;
  writer->Keep();
}

}  // namespace penstock::steps
