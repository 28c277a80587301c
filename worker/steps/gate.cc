#include "worker/steps/gate.h"

#include <algorithm>

namespace penstock::steps {
namespace {

absl::Status UncalledStepError(const std::string& hint, const std::string& instead) {
  return absl::FailedPreconditionError(
      "the replay did not call this stored step; " + (hint.empty() ? "" : hint + "; ") +
      "roll back the change or guard it with context.Patched(name), and read anything that can change inside a step" +
      (instead.empty() ? "" : "; " + instead));
}

}  // namespace

bool PassesGate(Journal& journal, const OpenStep& step, bool all_blocked) {
  if (journal.replayed) return true;
  const v1::Step& stored = step.entry->step;
  if (stored.has_origin()) return !journal.history.HasUncalledOutcome(stored.origin().after_sequence());
  const uint32_t loaded = journal.history.loaded();
  const auto has_stored_outcome = [loaded](const OpenStep* other) {
    const uint32_t sequence = other->entry->step.sequence();
    return sequence != 0 && sequence <= loaded;
  };
  journal.replayed = journal.history.FirstUncalled() == nullptr &&
                     std::ranges::none_of(journal.open, has_stored_outcome) &&
                     (all_blocked || step.thread->seen == journal.seen);
  return journal.replayed;
}

OpenStep* RenameWaitOrStop(Journal& journal) {
  std::string instead;
  for (OpenStep* step : journal.open) {
    if (!step->gated) continue;
    if (instead.empty()) instead = "the handler called step " + step->name + " instead";
    if (step->kind != v1::STEP_KIND_SIGNAL || step->reserved == 0) continue;
    step->replaces = journal.history.TakeUncalledWait(step->signal, step->origin.after_sequence());
    if (!step->replaces.empty()) return step;
  }
  journal.connection
      .StopIf(Stop::kMismatch, *journal.history.FirstUncalled(), UncalledStepError(journal.error_loss, instead))
      .IgnoreError();
  journal.Changed();
  return nullptr;
}

Outcome EndWithUncalledStep(const std::string& step, Outcome outcome, const std::string& hint) {
  using Kind = Outcome::Kind;
  const bool failed = outcome.kind() == Kind::kReject ||
                      (outcome.kind() == Kind::kRetry && outcome.delay() == -absl::InfiniteDuration());
  if (!failed && outcome.kind() != Kind::kDone) return outcome;
  const std::string instead = failed ? "the handler failed: " + outcome.error().type + ": " + outcome.error().message
                                     : "the handler returned instead";
  return Outcome::FromStatus(StoppedStatus(Stop::kMismatch, step, UncalledStepError(hint, instead)));
}

}  // namespace penstock::steps
