#include "worker/steps/emit.h"

#include <utility>

#include "common/status.h"
#include "worker/steps/body.h"

namespace penstock::steps {
namespace {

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
  const absl::Duration deadline = ElapsedNow() + kReplayGrace;
  while (journal.starting_branches.contains(thread.path) && *journal.starting_branches.begin() != thread.path) {
    if (journal.changed.WaitFor(journal.mu, deadline - ElapsedNow())) continue;
    journal.starting_branches.clear();
    journal.unordered_output = true;
    journal.Changed();
  }
}

}  // namespace

absl::Status EmitItem(Journal& journal, pid_t creator, worker_output::Writer& writer, std::string json) {
  if (const Body* const body = Body::Current(journal)) return writer.Emit(std::move(json), {body->step()});

  worker_output::ItemOrigin origin;
  const auto emit = [&] { return writer.Emit(std::move(json), origin); };
  MutexLock lock(journal.mu);
  if (!journal.threads.contains(CurrentThreadId())) {
    ASSIGN_OR_RETURN(origin.step, FindHelpedStep(journal, creator));
    origin.after_sequence = journal.seen;
    journal.unordered_output |= origin.step.empty();
    return Unlocked(journal.mu, emit);
  }
  // While this thread waits, the scheduler must neither deliver the next outcome nor suspend the run.
  Participant& thread = journal.CurrentThread();
  const Participant::Place place = std::exchange(thread.place, Participant::Place::kTransit);
  AwaitEarlierBranches(journal, thread);
  origin.after_sequence = journal.seen;
  journal.unordered_output |= thread.id != journal.handler_id && thread.seen != journal.seen;
  const absl::Status status = Unlocked(journal.mu, emit);
  thread.place = place;
  ++journal.version;  // invalidates a sample that was taken during the wait
  return status;
}

void KeepOutput(Journal& journal) {
  worker_output::Writer* const writer = journal.connection.output();
  if (writer == nullptr || !journal.Interruption().ok() || journal.connection.context().cancelled()) return;
  writer->Keep();
  if (!std::exchange(journal.unordered_output, false)) return;
  journal.QueueWarning("unordered-output",
                       "a replay may repeat or skip items, because concurrent threads emit them outside steps; emit "
                       "them in the body of a step");
}

}  // namespace penstock::steps
