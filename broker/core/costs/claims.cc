// The part of Meters that keeps small tasks from starving large ones. README.md states the rules.

#include <algorithm>
#include <utility>
#include <vector>

#include "broker/core/costs/messages.h"
#include "broker/core/dispatch/meters.h"
#include "broker/core/dispatch/ready_index.h"

namespace penstock::broker {
namespace {

constexpr Span kClaimReviewInterval = 15 * kSecond;
constexpr uint32_t kRefusalsBeforeInheriting = 8;
constexpr uint32_t kRefusalsPerUnusedClaim = 1'000;
constexpr uint32_t kMaxHoldDoublings = 6;

// How long an available amount is held. It doubles with each unused claim, so that a lane whose workers are rarely
// free still gets its turn.
Span HoldTime(uint32_t refusals) {
  return kClaimReviewInterval << std::min(refusals / kRefusalsPerUnusedClaim, kMaxHoldDoublings);
}

// REQUIRES: the lane is ready.
Parked ClassOfLane(CoreState& state, LaneId lane) {
  const LaneClass& owner = *state.FindLane(lane)->ready->owner;
  return {LaneId(), owner.queue, owner.type, owner.urgency};
}

}  // namespace

MeterVerdict Meters::JudgeWithClaim(const ThrottleRule& rule, const MeterKey& key, uint64_t amount, LaneId lane) {
  const Meter* meter = Find(key);
  if (meter == nullptr || (meter->claimant.empty() && !meter->yielding)) return Judge(rule, key, amount);
  const MeterState closed = rule.max_running > 0 ? MeterState::kFull : MeterState::kRate;
  if (meter->claimant.empty()) {
    MeterVerdict verdict = Judge(rule, key, amount);
    if (!verdict.open()) return verdict;
    verdict.state = closed;
    verdict.opens = context_.now.wall;
    return verdict;
  }
  const uint64_t awaited = meter->recheck ? 1 : meter->claimed;
  if (lane == meter->claimant) return Judge(rule, key, amount == 0 ? awaited : amount);
  MeterVerdict verdict = Judge(rule, key, awaited);
  if (verdict.open()) {
    const uint64_t both = meter->claimed + (amount == 0 ? meter->need : amount);
    if (both <= rule.capacity()) {
      verdict = Judge(rule, key, both);
    } else {
      verdict.state = closed;
    }
    verdict.admits_claimant = true;
  }
  verdict.by_claim = true;
  return verdict;
}

bool Meters::HasOverdueClaim(const ThrottleRule& rule, const MeterKey& key) {
  const Meter* meter = Find(key);
  if (meter == nullptr || meter->claimant.empty()) return false;
  return context_.now.wall - meter->claimed_at >= rule.bucket.TimeFor(rule.bucket.burst) / 1'000;
}

Meters::Claim& Meters::AddToClaim(LaneId lane, const Parked& lane_class, const MeterKey& key, uint64_t amount) {
  const auto [entry, is_new] = claims_.try_emplace(lane);
  Claim& claim = entry->second;
  if (is_new) {
    claim.review = context_.now.wall + kClaimReviewInterval;
    claim_reviews_.insert({claim.review, lane});
  }
  claim.lane_class = lane_class;
  claim.waiting = true;
  Meter& meter = At(key);
  if (std::exchange(meter.claimant, lane).empty()) {
    claim.meters.push_back(key);
    meter.claimed_at = context_.now.wall;
  }
  meter.claimed = amount;
  meter.recheck = false;
  meter.yielding = false;
  meter.claimant_parked = true;
  NoteOpening(key, meter);
  return claim;
}

void Meters::ClaimOrWait(const TaskPlace& place, const TaskCost& cost, const MeterVerdict& closed) {
  const uint64_t amount = AmountOf(*rules_.Find(closed.key.throttle), cost);
  // In these cases, Check refuses the lane without knowing the amount.
  if (amount <= 1 || closed.by_circuit || At(closed.key).yielding) return;
  if (closed.by_claim) {
    At(closed.key).need = amount;
    return;
  }
  for (const auto& [rule, key] : UnitMetersOf(place)) {
    if (rule->SkipsRun(context_.state, place)) continue;
    if (const LaneId claimant = At(key).claimant; claimant.empty() || claimant == place.lane) {
      AddToClaim(place.lane, ClassOfLane(context_.state, place.lane), key,
                 std::max<uint64_t>(AmountOf(*rule, cost), 1));
    }
    if (key == closed.key) break;
  }
}

void Meters::NoteRefusal(const TaskPlace& place, MeterVerdict* closed) {
  if (closed->by_claim) {
    const Parked lane_class = ClassOfLane(context_.state, place.lane);
    Claim& other = claims_.at(At(closed->key).claimant);
    if (closed->admits_claimant && other.lane_class == lane_class) closed->whole_class = false;
    const uint32_t refusals = ++refusals_[place.lane];
    if (refusals >= kRefusalsBeforeInheriting && !other.inherited && refusals > other.heir.refusals) {
      other.heir = {place, lane_class, closed->key, refusals};
    }
  }
  const auto own = claims_.find(place.lane);
  if (own == claims_.end()) return;
  if (closed->state == MeterState::kCooled) return EndClaim(place.lane);
  Claim& claim = own->second;
  claim.lane_class = ClassOfLane(context_.state, place.lane);
  bool is_later = false;
  for (const auto& [rule, key] : UnitMetersOf(place)) {
    if (is_later && std::erase(claim.meters, key) > 0) Unclaim(key);
    is_later = is_later || key == closed->key;
  }
  claim.waiting = claim.waiting || is_later;
  if (claim.meters.empty()) EndClaim(place.lane);
}

void Meters::Unclaim(const MeterKey& key) {
  Meter& meter = At(key);
  meter.claimant = LaneId();
  meter.claimed = 0;
  meter.need = 1;
  meter.claimant_parked = false;
  meter.yielding = true;
  opening_.insert(key);
  SetWake(key, meter, context_.now.wall);
}

void Meters::EndClaim(LaneId lane) {
  const auto claim = claims_.extract(lane);
  if (claim.empty()) return;
  claim_reviews_.erase({claim.mapped().review, lane});
  for (const MeterKey& key : claim.mapped().meters) Unclaim(key);
}

void Meters::EndClaimsOn(ThrottleId throttle) {
  const auto belongs = [throttle](const MeterKey& key) { return key.throttle == throttle; };
  std::vector<LaneId> lanes;
  for (const auto& [lane, claim] : claims_) {
    if (std::any_of(claim.meters.begin(), claim.meters.end(), belongs)) lanes.push_back(lane);
  }
  for (const LaneId lane : lanes) EndClaim(lane);
}

void Meters::FinishClaim(LaneId lane) {
  refusals_.erase(lane);
  const auto found = claims_.find(lane);
  if (found == claims_.end()) return;
  const Claim::Heir heir = found->second.heir;
  EndClaim(lane);
  if (!refusals_.contains(heir.place.lane)) return;  // there is none, or it has been served or dropped
  // The heir's first task sets the real amounts.
  for (const auto& [rule, key] : UnitMetersOf(heir.place)) {
    if (key != heir.meter && rule->SkipsRun(context_.state, heir.place)) continue;
    if (At(key).claimant.empty()) AddToClaim(heir.place.lane, heir.lane_class, key, 1).inherited = true;
    if (key == heir.meter) break;
  }
}

void Meters::RecheckClaim(const Lane& lane) {
  const auto found = claims_.find(lane.id);
  if (found == claims_.end()) return;
  if (!lane.is_ready()) return EndClaim(lane.id);
  for (const MeterKey& key : found->second.meters) {
    Meter& meter = At(key);
    meter.recheck = true;
    NoteOpening(key, meter);
  }
}

void Meters::ReviewClaims(absl::FunctionRef<bool(const QueueState&, TypeId)> has_worker) {
  while (!claim_reviews_.empty() && claim_reviews_.begin()->first <= context_.now.wall) {
    const LaneId id = claim_reviews_.begin()->second;
    Claim& claim = claims_.at(id);
    const Lane* lane = context_.state.FindLane(id);
    if (lane == nullptr || lane->queue->paused()) {
      EndClaim(id);
      continue;
    }
    uint32_t& refusals = refusals_[id];
    // Each claim needs a worker, so a third one shows that an absent worker keeps coming back.
    const bool abandoned = refusals < 2 * kRefusalsPerUnusedClaim && !has_worker(*lane->queue, claim.lane_class.type);
    if ((abandoned || !claim.waiting) && refusals >= kRefusalsPerUnusedClaim) {
      conditions::Recent& recent = lane->queue->recent;
      recent.unused_capacity_time = context_.now.wall;
      recent.unused_capacity_throttle = rules_.Find(claim.meters.back().throttle)->name;
      recent.unused_capacity_type = context_.state.TypeName(claim.lane_class.type);
    }
    if (claim.waiting) claim.available_since = context_.now.wall;
    if (abandoned || claim.available_since + HoldTime(refusals) <= context_.now.wall) {
      refusals += kRefusalsPerUnusedClaim;
      EndClaim(id);
      continue;
    }
    claim.waiting = std::any_of(claim.meters.begin(), claim.meters.end(), [&](const MeterKey& key) {
      return !Judge(*rules_.Find(key.throttle), key, At(key).claimed).open();
    });
    claim_reviews_.erase(claim_reviews_.begin());
    claim.review = context_.now.wall + kClaimReviewInterval;
    claim_reviews_.insert({claim.review, id});
  }
}

bool Meters::UnparkClaimant(const MeterKey& key, Meter& meter, absl::FunctionRef<void(const Parked&)> visit) {
  if (!JudgeWithClaim(*rules_.Find(key.throttle), key, 0, meter.claimant).open()) return false;
  meter.claimant_parked = false;
  for (const Parked& waiter : {claims_.at(meter.claimant).lane_class, Parked{meter.claimant, QueueId(), TypeId(), 0}}) {
    if (meter.waiting.erase(waiter) == 0) continue;
    if (meter.waiting.empty()) --meter.load->waiting;
    visit(waiter);
  }
  return true;
}

}  // namespace penstock::broker
