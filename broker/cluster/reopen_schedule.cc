#include "broker/cluster/reopen_schedule.h"

#include <algorithm>
#include <string>
#include <utility>

#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {
namespace {

// A follower that is not in sync again by then counts as down.
constexpr Span kReopenTurnTime = kMinute;
// A new leader does not know whose turn it was, so it waits this long for all followers.
constexpr Span kReopenSettleTime = 3 * kSecond;
// Each attempt stops the engine.
constexpr Span kReopenHandoverInterval = 10 * kSecond;

}  // namespace

std::optional<wire::FromLeader> ReopenSchedule::OnReport(const wire::FromFollower::Report& report, Span now) {
  if (parts_.replica.led_epoch() == 0) return std::nullopt;
  const BrokerId follower = FromWire(report.card()).id;
  if (!report.awaits_reopen()) {
    if (follower == turn_ && parts_.peers.IsLevel(follower, now)) turn_deadline_ = 0;
    return std::nullopt;
  }
  const bool has_turn = follower == turn_ && now < turn_deadline_;
  if (parts_.peers.Find(follower, now) == nullptr || !(has_turn || CanStartTurn(now))) return std::nullopt;
  turn_ = follower;
  turn_deadline_ = now + kReopenTurnTime;
  wire::FromLeader grant;
  grant.set_may_reopen(true);
  return grant;
}

absl::Status ReopenSchedule::Tend(Span now) {
  if (const uint64_t epoch = parts_.replica.led_epoch(); std::exchange(epoch_, epoch) != epoch) epoch_start_ = now;
  if (granted_) return absl::AbortedError("a compaction needs a new MANIFEST");
  if (!requested() || now < next_handover_ || !CanStartTurn(now) || HasCompactingFollower(now)) return absl::OkStatus();
  next_handover_ = now + kReopenHandoverInterval;
  steering_.HandOver("", now, [this](const absl::Status& status) {
    if (absl::IsFailedPrecondition(status)) OnGrant();  // no other broker can lead
  });
  return absl::OkStatus();
}

bool ReopenSchedule::CanStartTurn(Span now) const {
  if (epoch_ == 0 || epoch_ != parts_.replica.led_epoch() || steering_.hands_over() || now < turn_deadline_) {
    return false;
  }
  const auto is_in_sync = [&](const BrokerCard& card) {
    return card.id == parts_.card.id || parts_.peers.IsLevel(card.id, now);
  };
  return now - epoch_start_ >= kReopenSettleTime || std::ranges::all_of(parts_.replica.brokers(), is_in_sync);
}

bool ReopenSchedule::HasCompactingFollower(Span now) const {
  return std::ranges::any_of(parts_.replica.brokers(), [&](const BrokerCard& card) {
    const std::optional<std::string> report = parts_.peers.LastCompaction(card.id);
    v1::ReplicaCompaction state;
    return parts_.peers.IsLevel(card.id, now) && report && state.ParseFromString(*report) &&
           state.state() != v1::ReplicaCompaction::STATE_BLOCKED && state.finished_compaction_id() < compaction_id_;
  });
}

}  // namespace penstock::broker
