#include "broker/core/dispatch/throttle_rules.h"

#include <algorithm>

#include "common/name_hash.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

bool Covers(const std::vector<std::string>& names, std::string_view name) {
  return names.empty() || std::find(names.begin(), names.end(), name) != names.end();
}

std::vector<uint64_t> HashesOf(const std::vector<std::string>& names) {
  std::vector<uint64_t> hashes;
  for (const std::string& name : names) hashes.push_back(NameHash(name));
  std::sort(hashes.begin(), hashes.end());
  return hashes;
}

// Narrow and slow limits come first, so that no lane holds a shared or fast one while it waits for them.
// Concurrency limits follow rates, because a claim keeps their capacity idle.
std::pair<int, int64_t> ClaimOrder(const ThrottleRule* rule) {
  if (rule->unit.empty()) return {0, 0};
  return {rule->is_apart() ? 1 : 2, rule->max_running > 0 ? 0 : -rule->bucket.TimeFor(rule->bucket.burst)};
}

}  // namespace

// The scope includes the unit, so that a new unit starts without such meters.
MeterKey ThrottleRule::StepsKey(TypeId type) const { return {id, NameHash(assumed_unit) + type.value()}; }

const ThrottleRule* ThrottleRules::Find(ThrottleId id) const {
  auto found = rules_.find(id);
  return found == rules_.end() ? nullptr : &found->second->rule;
}

std::vector<ThrottleId> ThrottleRules::ids() const {
  std::vector<ThrottleId> ids;
  for (const auto& [id, rule] : rules_) ids.push_back(id);
  return ids;
}

void ThrottleRules::Unindex(const ThrottleRule& rule) {
  if (!rule.unit.empty()) --with_unit_;
  by_capacity_.erase({rule.capacity(), rule.id});
}

void ThrottleRules::Set(ThrottleId id, const std::string& name, const ThrottleDefinition& definition) {
  std::unique_ptr<Rule>& rule = rules_[id];
  if (rule == nullptr) rule = std::make_unique<Rule>();
  Unindex(rule->rule);
  rule->queues = definition.queues;
  rule->types = definition.types;
  rule->rule.id = id;
  rule->rule.name = name;
  rule->rule.groups = HashesOf(definition.groups);
  rule->rule.keys = HashesOf(definition.keys);
  rule->rule.per = definition.per;
  rule->rule.max_running = definition.max_running;
  rule->rule.bucket = MakeBucket(definition);
  rule->rule.window = MakeWindow(definition.rate);
  rule->rule.unit = definition.unit;
  rule->rule.assumed_unit = fmt::format("{}#{}", definition.unit, id.value());  // no valid unit contains '#'
  if (!definition.unit.empty()) ++with_unit_;
  if (rule->rule.has_capacity()) by_capacity_.insert({rule->rule.capacity(), id});
  rule->rule.circuit_breaker = definition.circuit_breaker;
  matches_.clear();
  last_match_ = nullptr;
}

void ThrottleRules::Remove(ThrottleId id) {
  if (const ThrottleRule* rule = Find(id); rule != nullptr) Unindex(*rule);
  rules_.erase(id);
  matches_.clear();
  last_match_ = nullptr;
}

absl::Span<const ThrottleRule* const> ThrottleRules::Of(QueueId queue, TypeId type) const {
  if (last_match_ != nullptr && last_match_->first == std::pair(queue, type)) return last_match_->second;
  auto [found, added] = matches_.try_emplace({queue, type});
  last_match_ = &*found;
  if (added) {
    const QueueState* state = state_.FindQueue(queue);
    for (const auto& [id, rule] : rules_) {
      if (state != nullptr && Covers(rule->queues, state->name) && Covers(rule->types, state_.TypeName(type))) {
        found->second.push_back(&rule->rule);
      }
    }
    std::stable_sort(found->second.begin(), found->second.end(),
                     [](const ThrottleRule* a, const ThrottleRule* b) { return ClaimOrder(a) < ClaimOrder(b); });
  }
  return found->second;
}

const ThrottleRule* ThrottleRules::FindExceeded(std::string_view queue, std::string_view type, std::string_view group,
                                                std::string_view key, const TaskCost& cost) const {
  const uint64_t largest = std::max<uint64_t>(cost.plain, LargestNamedCost(cost.named));
  for (const auto& [capacity, id] : by_capacity_) {
    if (capacity >= largest) break;
    const Rule& rule = *rules_.at(id);
    if (!Covers(rule.queues, queue) || !Covers(rule.types, type)) continue;
    const TaskPlace place{QueueId(), TypeId(), group.empty() ? 0 : NameHash(group), key.empty() ? 0 : NameHash(key)};
    MeterKey meter;
    if (rule.rule.KeyOf(place, &meter) && rule.rule.AmountOf(cost) > capacity) return &rule.rule;
  }
  return nullptr;
}

}  // namespace penstock::broker
