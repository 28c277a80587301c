#include "broker/core/costs/refund_limits.h"

#include <algorithm>

namespace penstock::broker::costs {

int64_t RefundLimits::Stack::Remove(Run run, int64_t amount) {
  int64_t removed = 0;
  for (auto layer = layers.upper_bound(run); removed < amount && layer != layers.begin();) {
    --layer;
    const int64_t part = std::min(layer->second, amount - removed);
    removed += part;
    layer->second -= part;
    if (layer->second == 0) layer = layers.erase(layer);
  }
  total -= removed;
  return removed;
}

void RefundLimits::NoteDeficit(const MeterKey& key, int64_t deficit) {
  const auto found = stacks_.find(key);
  if (found == stacks_.end()) return;
  Stack& stack = found->second;
  stack.Remove(*stack.runs.rbegin(), stack.total - deficit);
}

void RefundLimits::AddRun(const MeterKey& key, Run run, int64_t deficit) {
  Stack& stack = stacks_[key];
  last_token_ = std::max(last_token_, run.token);
  stack.runs.insert(run);
  stack.layers[run] = deficit - stack.total;
  stack.total = deficit;
  meters_of_runs_.emplace(run, key);
}

int64_t RefundLimits::TakeRefund(const MeterKey& key, Run run, int64_t unused) {
  const auto found = stacks_.find(key);
  return found == stacks_.end() ? 0 : found->second.Remove(run, unused);
}

void RefundLimits::RemoveRun(Run run) {
  while (const auto meter = meters_of_runs_.extract(run)) {
    Stack& stack = stacks_.at(meter.mapped());
    const auto next = stack.runs.erase(stack.runs.find(run));
    if (const auto layer = stack.layers.extract(run)) {
      if (next != stack.runs.end()) {
        stack.layers[*next] += layer.mapped();
      } else {
        stack.total -= layer.mapped();  // it becomes part of the next new layer
      }
    }
    if (stack.runs.empty()) stacks_.erase(meter.mapped());
  }
}

}  // namespace penstock::broker::costs
