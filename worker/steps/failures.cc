#include "worker/steps/failures.h"

#include <utility>

#include "fmt/format.h"

namespace penstock::steps {
namespace {

// A shorter message can be part of an unrelated one by chance.
constexpr size_t kDistinctiveMessageBytes = 12;

// Statuses have no identity, and wrappers usually keep only the message.
bool RepeatsMessage(const std::string& text, const std::string& message) {
  if (text == message || text.ends_with(": " + message) || text.find(": " + message + " [") != std::string::npos) {
    return true;
  }
  return message.size() >= kDistinctiveMessageBytes && text.find(message) != std::string::npos;
}

}  // namespace

void Failures::Add(Failure failure, const Participant& holder, bool direct) {
  if (failure.final) return final_.push_back(std::move(failure));
  std::string step = failure.step;
  open_.emplace(std::move(step), Open{std::move(failure), Stage::kReceived, holder, direct});
}

bool Failures::CanSee(const Participant& thread, const Open& open) {
  if (thread.id == open.holder.id) return true;
  // Any thread may have read the future of another, and a branch may have passed its own error to a sibling.
  return thread.parent == 0 || thread.parent != open.holder.parent || open.direct;
}

void Failures::OnStep(const Participant& thread) {
  for (auto& [step, open] : open_) {
    if (open.stage == Stage::kReceived && CanSee(thread, open)) open.stage = Stage::kHandled;
  }
}

void Failures::OnBranchEnd(const Participant& branch, const Participant& parent, const std::string* error) {
  for (auto& [step, open] : open_) {
    // The error may also come from a thread that the branch has started.
    const bool passes_on = error != nullptr && RepeatsMessage(*error, open.failure.message);
    if (open.stage != Stage::kReceived || (open.holder.id != branch.id && !passes_on)) continue;
    // A branch that is cut short by a suspension has not acted on the error.
    open.stage = error != nullptr || branch.suspended ? Stage::kInFailedBranch : Stage::kHandled;
    open.holder = parent;
  }
}

void Failures::OnJoin(const Participant& parent) {
  for (auto& [step, open] : open_) {
    if (open.stage != Stage::kInFailedBranch || open.holder.id != parent.id) continue;
    open.stage = Stage::kReceived;
  }
}

std::vector<std::string> Failures::Handled() const {
  std::vector<std::string> names;
  for (const auto& [step, open] : open_) {
    if (open.stage == Stage::kHandled) names.push_back(step);
  }
  return names;
}

const Failure* Failures::MarkFinal(const std::string& step) {
  auto node = open_.extract(step);
  if (!node) return nullptr;
  node.mapped().failure.final = true;
  return &final_.emplace_back(std::move(node.mapped().failure));
}

const Failure* Failures::FindCause(const HandlerError& error) const {
  for (const auto& [step, open] : open_) {
    if (RepeatsMessage(error.message, open.failure.message)) return &open.failure;
  }
  const Failure* best = nullptr;
  for (const Failure& failure : final_) {
    if (!RepeatsMessage(error.message, failure.message)) continue;
    if (best == nullptr || failure.message.size() > best->message.size()) best = &failure;
  }
  return best;
}

std::string ExplainPermanent(const Failure& failure) {
  if (failure.final) {
    return fmt::format(
        "step {0} failed and the handler continued, so the failure is final; use `penstock workflow retry --from "
        "STEP` with the first step that the handler has undone{1}",
        failure.step, failure.loss.empty() ? "" : "; " + failure.loss);
  }
  if (failure.attempts == 0) return "";
  return fmt::format("step {} has used up its attempts ({}); use `penstock workflow retry`", failure.step,
                     failure.attempts);
}

}  // namespace penstock::steps
