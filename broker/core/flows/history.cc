#include "broker/core/flows/history.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <tuple>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "broker/core/flows/select.h"
#include "broker/core/flows/signals.h"

namespace penstock::broker::flows {
namespace {

// An unread signal, by position, and the wait that would take it.
struct SignalOffer {
  int signal = 0;
  StepRecord* wait = nullptr;
};

std::optional<SignalOffer> OldestOffer(Flow* flow) {
  std::optional<SignalOffer> oldest;
  if (flow->journal.signals().empty()) return oldest;
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    const std::optional<int> signal = step.unused() ? std::nullopt : FindSignal(*flow, step);
    if (!signal) continue;
    if (!oldest || std::tuple(*signal, step.secondary()) < std::tuple(oldest->signal, oldest->wait->secondary())) {
      oldest = SignalOffer{*signal, &step};
    }
  }
  return oldest;
}

// The steps that ended until `limit` and have no place in the history, oldest first.
std::vector<StepRecord*> UnnumberedSteps(Flow* flow, Time limit) {
  std::vector<StepRecord*> steps;
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (step.sequence() == 0 && !(IsCase(step) && step.unused()) && HasEnded(step) &&
        step.state() != v1::STEP_STATE_CANCELLED && step.end_time() <= limit) {
      steps.push_back(&step);
    }
  }
  std::stable_sort(steps.begin(), steps.end(),
                   [](const StepRecord* a, const StepRecord* b) { return a->end_time() < b->end_time(); });
  return steps;
}

void AppendToHistory(Env& env, Flow* flow, StepRecord* step) {
  if (IsCase(*step)) {
    if (step->unused()) return;  // another case has just won
    step = DecideSelect(env, flow, *step);
  }
  records::JournalRecord& journal = flow->journal;
  journal.set_last_sequence(journal.last_sequence() + 1);
  step->set_sequence(journal.last_sequence());
  if (step->awaited()) journal.clear_idle();
  env.journals.Changed(flow);
}

}  // namespace

void AdvanceHistory(Env& env, Flow* flow, bool polling) {
  records::JournalRecord& journal = flow->journal;
  const uint32_t seen = journal.last_sequence();
  while (!journal.has_ending()) {
    for (StepRecord& step : *journal.mutable_steps()) ExpireWait(env, flow, &step);
    const std::optional<SignalOffer> offer = OldestOffer(flow);
    const auto ended = UnnumberedSteps(flow, offer ? journal.signals(offer->signal).send_time() : kNever);
    for (StepRecord* step : ended) AppendToHistory(env, flow, step);
    if (!offer) return;
    if (!IsRunning(*offer->wait)) continue;  // its select was decided
    if (!journal.idle() && !(polling && journal.last_sequence() == seen)) return;
    TakeSignal(env, flow, offer->wait, offer->signal);
    AppendToHistory(env, flow, offer->wait);
  }
}

void SetUsedWaits(Env& env, Flow* flow, const std::vector<StepRecord*>& used) {
  absl::flat_hash_set<std::string_view> signals;
  absl::flat_hash_map<uint32_t, bool> secondary;  // by step id
  const auto use = [&](const StepRecord& step) {
    secondary.try_emplace(step.id(), IsSignalWait(step) && !signals.insert(step.type()).second);
  };
  for (const StepRecord* step : used) {
    if (!IsRunning(*step) || IsCase(*step)) continue;
    use(*step);
    for (const StepRecord* each : CasesOf(flow, *step)) use(*each);
  }
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (!IsSignalWait(step) && !IsCase(step)) continue;
    const auto found = secondary.find(step.id());
    const bool unused = found == secondary.end();
    const bool is_secondary = !unused && found->second;
    if (step.unused() == unused && step.secondary() == is_secondary) continue;
    step.set_unused(unused);
    step.set_secondary(is_secondary);
    env.journals.Changed(flow);
  }
}

void ShowHistory(const Flow& flow, v1::StepHistory* out) {
  const auto& steps = flow.journal.steps();
  const auto has_signal = [&](const StepRecord& step) { return FindSignal(flow, step).has_value(); };
  out->set_last_sequence(flow.journal.last_sequence());
  out->set_steps_left(static_cast<uint32_t>(std::max(kMaxSteps - steps.size(), 0)));
  out->set_signal_available(!flow.journal.signals().empty() && std::any_of(steps.begin(), steps.end(), has_signal));
}

}  // namespace penstock::broker::flows
