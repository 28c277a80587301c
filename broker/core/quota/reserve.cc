#include "broker/core/quota/reserve.h"

#include <algorithm>
#include <cmath>

#include "common/name_hash.h"

namespace penstock::broker::quota {
namespace {

constexpr double kFlowAverageSeconds = 10;
// A flow below this fraction of its allowed rate is forgotten.
constexpr double kIdleFlowShare = 0.001;

}  // namespace

double Reserve::Bucket::LevelAt(Time now, double rate) const {
  return std::max(0.0, level - absl::ToDoubleSeconds(ToDuration(now - time)) * rate);
}

double Reserve::Flow::AverageAt(Time now) const {
  return average * std::exp(-absl::ToDoubleSeconds(ToDuration(now - bucket.time)) / kFlowAverageSeconds);
}

Reserve::FlowKey Reserve::KeyOf(std::string_view queue, uint64_t tasks) {
  return {NameHash(queue), (tasks >= 2) + (tasks >= 10) + (tasks >= 100)};
}

std::optional<Span> Reserve::TimeUntilAdmitted(std::string_view queue, uint64_t tasks, Time now) const {
  const double room = burst_ - static_cast<double>(tasks);
  if (room < 0) return std::nullopt;
  const auto found = flows_.find(KeyOf(queue, tasks));
  const Flow flow = found == flows_.end() ? Flow() : found->second;
  const double own = flow.bucket.LevelAt(now, flow_rate());
  // A busier flow must leave more of the shared bucket, so that many busy flows cannot starve a quiet one.
  const double headroom = room / 2 * std::min(1.0, flow.AverageAt(now) / flow_rate());
  const double shared = shared_.LevelAt(now, shared_rate()) + headroom;
  const double seconds = std::max({0.0, (own - room) / flow_rate(), (shared - room) / shared_rate()});
  return static_cast<Span>(std::ceil(seconds * 1'000)) * kMilli;
}

void Reserve::Charge(std::string_view queue, uint64_t tasks, Time now) {
  const auto added = static_cast<double>(tasks);
  if (added > burst_) return;
  Flow& flow = flows_[KeyOf(queue, tasks)];
  const double level = flow.bucket.LevelAt(now, flow_rate()) + added;
  flow = {{std::min(level, burst_), now}, flow.AverageAt(now) + added / kFlowAverageSeconds};
  if (level <= burst_) shared_ = {std::min(shared_.LevelAt(now, shared_rate()) + added, burst_), now};
  if (flows_.size() <= prune_size_) return;
  std::erase_if(flows_, [&](const auto& entry) {
    const Flow& other = entry.second;
    return other.bucket.LevelAt(now, flow_rate()) == 0 && other.AverageAt(now) < kIdleFlowShare * flow_rate();
  });
  prune_size_ = 2 * flows_.size();
}

}  // namespace penstock::broker::quota
