#include "worker/steps/history.h"

#include <algorithm>

#include "client/proto_time.h"

namespace penstock::steps {

void History::Load(v1::ReadStepsResponse response) {
  known_ = last_ = response.history().last_sequence();
  signal_available_ = response.history().signal_available();
  for (v1::Step& step : *response.mutable_steps()) {
    if (step.has_origin()) uncalled_[{step.origin().after_sequence(), step.name()}] = FromProto(step.origin().delay());
    Update(step);
  }
}

void History::Record(v1::ApplyStepResponse response) {
  const v1::StepHistory& history = response.history();
  last_ = std::max(last_, history.last_sequence());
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

bool History::WasCalled(const std::string& name) const {
  const auto found = entries_.find(name);
  return found != entries_.end() && found->second.called;
}

History::Entry& History::Claim(const std::string& name, v1::StepKind kind, uint32_t seen) {
  const auto [position, is_new] = entries_.try_emplace(name);
  Entry& entry = position->second;
  entry.called = true;
  if (is_new) {
    entry.step.set_kind(kind);
    entry.step.set_state(v1::STEP_STATE_PENDING);
    if (!uncalled_.empty()) added_.try_emplace({seen, kind}, name);
  } else {
    uncalled_.erase({entry.step.origin().after_sequence(), name});
  }
  return entry;
}

std::optional<absl::Duration> History::UncalledDelay(uint32_t first, uint32_t last) const {
  std::optional<absl::Duration> longest;
  for (auto step = uncalled_.lower_bound({first, ""}); step != uncalled_.end() && step->first.first <= last; ++step) {
    longest = std::max(longest.value_or(absl::ZeroDuration()), step->second);
  }
  return longest;
}

std::optional<std::pair<std::string, std::string>> History::FindReplacement() const {
  for (const auto& [origin, delay] : uncalled_) {
    const auto added = added_.find({origin.first, entries_.at(origin.second).step.kind()});
    if (added != added_.end()) return std::pair(added->second, origin.second);
  }
  return std::nullopt;
}

}  // namespace penstock::steps
