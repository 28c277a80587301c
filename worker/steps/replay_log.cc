#include "worker/steps/replay_log.h"

#include <algorithm>
#include <utility>

#include "worker/steps/participant.h"

namespace penstock::steps {
namespace {

constexpr size_t kHeldLogBytesMax = 1 << 20;

}  // namespace

template <class Predicate>
void ReplayLog::Resolve(bool send, Predicate matches) {
  for (Line& line : held_) {
    if (!matches(line)) continue;
    held_bytes_ -= sizeof line + line.text.size();
    if (send) line.report ? line.report() : connection_.Log(std::move(line.text));
  }
  std::erase_if(held_, matches);
}

void ReplayLog::Add(std::string text) {
  MutexLock lock(mu_);
  if (!replaying_) return connection_.Log(std::move(text));
  Hold({std::move(text), CurrentThreadId(), seen_});
}

void ReplayLog::AddReport(std::function<void()> report) {
  MutexLock lock(mu_);
  if (!replaying_) return report();
  Hold({"", CurrentThreadId(), seen_, std::move(report)});
}

void ReplayLog::Hold(Line line) {
  held_bytes_ += sizeof line + line.text.size();
  held_.push_back(std::move(line));
  if (held_bytes_ > kHeldLogBytesMax) Resolve(/*send=*/true, [](const Line&) { return true; });
}

void ReplayLog::OnLoad(const v1::ReadStepsResponse& stored) {
  MutexLock lock(mu_);
  uncalled_ = stored.steps_size();
  processed_ = stored.has_suspended_sequence() ? stored.suspended_sequence() + 1 : 0;
  for (const v1::Step& step : stored.steps()) processed_ = std::max(processed_, step.origin().after_sequence());
}

void ReplayLog::OnStoredStep(const v1::Step& step) {
  MutexLock lock(mu_);
  --uncalled_;
  Resolve(/*send=*/false, [&](const Line& line) {
    return line.thread == CurrentThreadId() || line.seen <= step.origin().after_sequence();
  });
}

void ReplayLog::OnNewStep() {
  MutexLock lock(mu_);
  Resolve(/*send=*/true, [](const Line& line) { return line.thread == CurrentThreadId(); });
}

void ReplayLog::OnOutcome(uint32_t sequence) {
  MutexLock lock(mu_);
  Resolve(/*send=*/false, [processed = processed_](const Line& line) { return line.seen < processed; });
  Resolve(/*send=*/true, [](const Line&) { return true; });
  seen_ = sequence;
  replaying_ &= sequence < processed_ || uncalled_ > 0;
}

void ReplayLog::OnEnd(bool repeats) {
  MutexLock lock(mu_);
  if (repeats) Resolve(/*send=*/false, [processed = processed_](const Line& line) { return line.seen < processed; });
  Resolve(/*send=*/true, [](const Line&) { return true; });
}

}  // namespace penstock::steps
