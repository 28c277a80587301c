#include "broker/core/breaker/circuit.h"

#include <algorithm>

namespace penstock::broker::breaker {

void FailureWindow::Add(bool failed, uint32_t size) {
  ++attempts_;
  if (failed) failed_.push_back(attempts_);
  if (attempts_ <= size) return;
  failed_.erase(failed_.begin(), std::upper_bound(failed_.begin(), failed_.end(), attempts_ - size));
}

CircuitState Circuit::StateAt(Time now) const {
  if (closed()) return CircuitState::kClosed;
  return now < open_until ? CircuitState::kOpen : CircuitState::kHalfOpen;
}

uint32_t Circuit::FreeProbes() const {
  const uint32_t limit = 1u << std::min(successes, kSuccessesToClose);
  return limit - std::min(limit, static_cast<uint32_t>(probes.size()));
}

Circuit::Result Circuit::Count(const Settings& settings, bool failed, FencingToken token, FencingToken newest,
                               Time now) {
  if (token <= fence || now < open_until) return {Change::kNone, {.refund = true}};
  if (closed()) {
    window.Add(failed, settings.window);
    if (!failed || window.failures() * 100 < settings.failure_percent * settings.window) return {};
    Open(settings.open_for, newest, now);
    return {Change::kOpened, {.refund = true}};
  }
  if (!failed) {
    if (++successes < kSuccessesToClose) return {Change::kProbeSucceeded};
    Close(newest);
    return {Change::kClosed};
  }
  // If another probe has succeeded, the task itself may be broken. It must be able to run out of attempts.
  const bool still_down = successes == 0;
  const Span doubled = std::max(settings.open_for, std::min(2 * open_for, settings.max_open_for));
  Open(still_down ? doubled : settings.open_for, newest, now);
  // The task is not yet due when the next probe is chosen, whatever its priority.
  return {Change::kOpened, {.refund = still_down, .not_before = open_until + std::min(settings.open_for, kSecond)}};
}

void Circuit::Open(Span duration, FencingToken newest, Time now) {
  Close(newest);
  open_for = duration;
  open_until = now + duration;
}

void Circuit::Close(FencingToken newest) {
  open_until = 0;
  successes = 0;
  fence = newest;
  probes.clear();
  window = FailureWindow();
}

}  // namespace penstock::broker::breaker
