#include "worker/steps/history.h"

#include <algorithm>

namespace penstock::steps {

void History::Load(v1::ReadStepsResponse response) {
  loaded_ = known_ = last_ = response.history().last_sequence();
  signal_available_ = response.history().signal_available();
  can_hold_ = response.history().can_hold();
  steps_left_ = response.history().steps_left();
  for (int i = 0; i < response.steps_size(); ++i) {
    v1::Step& step = *response.mutable_steps(i);
    if (step.required()) {
      Entry& entry = entries_[step.name()];
      // A step without an origin holds back only new steps.
      entry.order = {step.has_origin() ? step.origin().after_sequence() : UINT32_MAX, i};
      entry.loaded_sequence = step.sequence();
      uncalled_[entry.order] = step.name();
      if (step.sequence() != 0) uncalled_outcomes_.insert(step.sequence());
    }
    Update(step);
  }
}

void History::Record(v1::ApplyStepResponse response) {
  const v1::StepHistory& history = response.history();
  last_ = std::max(last_, history.last_sequence());
  steps_left_ = std::min(steps_left_, history.steps_left());
  can_hold_ = history.can_hold();
  if (response.has_step()) {
    // Responses can overtake each other, so only a poll clears the flag.
    signal_available_ |= history.signal_available();
    Update(*response.mutable_step());
  } else {
    signal_available_ = history.signal_available();
    known_ = std::max(known_, history.last_sequence());
    for (v1::Step& step : *response.mutable_ended()) Update(step);
  }
  while (!beyond_gap_.empty() && *beyond_gap_.begin() <= known_ + 1) {
    known_ = std::max(known_, *beyond_gap_.begin());
    beyond_gap_.erase(beyond_gap_.begin());
  }
}

void History::Update(v1::Step& step) {
  if (step.sequence() > known_) beyond_gap_.insert(step.sequence());
  Entry& entry = entries_[step.name()];
  if (!entry.returned && step.sequence() >= entry.step.sequence()) entry.step.Swap(&step);
}

void History::RecordResults(v1::ReadStepsResponse response) {
  for (v1::Step& step : *response.mutable_steps()) {
    const auto found = entries_.find(step.name());
    if (found != entries_.end() && found->second.step.sequence() == step.sequence()) Update(step);
  }
}

History::Entry& History::FindOrAdd(const std::string& name, v1::StepKind kind) {
  const auto [position, is_new] = entries_.try_emplace(name);
  if (is_new) {
    position->second.step.set_kind(kind);
    position->second.step.set_state(v1::STEP_STATE_PENDING);
  }
  return position->second;
}

void History::MarkCalled(const Entry& entry) {
  uncalled_.erase(entry.order);
  uncalled_outcomes_.erase(entry.loaded_sequence);
}

std::string History::TakeUncalledWait(const std::string& signal, uint32_t after_sequence) {
  for (auto each = uncalled_.lower_bound({after_sequence, 0});
       each != uncalled_.end() && each->first.first == after_sequence; ++each) {
    const Entry& entry = entries_.at(each->second);
    if (entry.claimed || entry.step.kind() != v1::STEP_KIND_SIGNAL || entry.step.type() != signal) continue;
    std::string name = each->second;
    MarkCalled(entry);
    entries_.erase(name);
    return name;
  }
  return "";
}

const std::string* History::FirstUncalled(uint32_t after_sequence) const {
  if (uncalled_.empty() || uncalled_.begin()->first.first > after_sequence) return nullptr;
  return &uncalled_.begin()->second;
}

bool History::HasUncalledOutcome(uint32_t sequence) const {
  return !uncalled_outcomes_.empty() && *uncalled_outcomes_.begin() <= sequence;
}

}  // namespace penstock::steps
