#include "worker/steps/failures.h"

#include <algorithm>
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

bool Encloses(const std::vector<size_t>& outer, const std::vector<size_t>& inner) {
  return outer.size() <= inner.size() && std::equal(outer.begin(), outer.end(), inner.begin());
}

}  // namespace

void Failures::Add(Failure failure, const Participant& holder, bool expected) {
  if (failure.final) return final_.push_back(std::move(failure));
  std::string step = failure.step;
  open_.emplace(std::move(step), Open{std::move(failure), holder.path, expected});
}

void Failures::OnStep(const Participant& thread) {
  for (auto& [step, open] : open_) open.handled |= Encloses(open.holder, thread.path);
}

void Failures::OnJoin(const Participant& parent) {
  for (auto& [step, open] : open_) {
    if (Encloses(parent.path, open.holder)) open.holder = parent.path;
  }
}

void Failures::OnBranchSuccess(const Participant& branch) {
  for (auto& [step, open] : open_) open.handled |= open.holder == branch.path;
}

std::vector<std::string> Failures::Handled() const {
  std::vector<std::string> names;
  for (const auto& [step, open] : open_) {
    if (open.handled) names.push_back(step);
  }
  return names;
}

void Failures::MarkFinal(const std::string& step) {
  auto node = open_.extract(step);
  if (!node) return;
  node.mapped().failure.final = true;
  final_.push_back(std::move(node.mapped().failure));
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
