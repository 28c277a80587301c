// Shares a subscription's worker time among its priorities and queues. See "Dispatch" in core/README.md.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <utility>

#include "broker/core/dispatch/ready_index.h"

namespace penstock::broker {
namespace {

// The worker time that a queue gets in one turn while another queue waits, unless a single task needs more.
constexpr Span kQueueTurn = 10 * kMilli;
// Bounds the work of one choice if thousands of queues have running tasks.
constexpr int kRefreshesMax = 8;

Level& LevelOf(const Share& share) { return share.subscription->levels[static_cast<size_t>(share.urgency)]; }

Span ExpectedRun(const Share& share) { return share.usual_run == 0 ? kUsualRun : share.usual_run; }

uint32_t ClampTasks(Span tasks) { return static_cast<uint32_t>(std::clamp<Span>(tasks, 0, UINT32_MAX)); }

// If the floor has passed an account, its queue had nothing to give in its turn. That time is not saved for later.
Span ForfeitedTime(const Share& share, Span total) {
  return std::max<Span>(LevelOf(share).floor - std::max(share.floor_seen, total), 0);
}

void BringUpToDate(Share* share, Time now) {
  share->account.Accrue(now);
  share->account.used += ForfeitedTime(*share, share->account.total());
  share->floor_seen = LevelOf(*share).floor;
}

// Whether a task of unknown length has gone before more urgent ones, and is still running.
bool IsTryingLowerTask(const Subscription& subscription) {
  const auto has_turn = [](const Level& level) { return level.lower_turns.running > 0; };
  if (std::ranges::none_of(subscription.levels, has_turn)) return false;
  return std::ranges::any_of(subscription.shares, [&](const auto& entry) {
    const Share& share = *entry.second;
    return share.usual_run == 0 && share.account.running > 0 && has_turn(LevelOf(share));
  });
}

}  // namespace

void ReadyIndex::Publish(Share* share) {
  Level& level = LevelOf(*share);
  const auto bit = static_cast<uint16_t>(1U << share->urgency);
  if (share->classes.empty()) {
    if (share->place == Share::kUnlisted) return;
    level.shares.Erase(std::exchange(share->place, Share::kUnlisted));
    if (level.shares.empty()) share->subscription->ready_levels &= static_cast<uint16_t>(~bit);
    return;
  }
  const Share::Rank rank{share->account.total(), share->classes.first().since, share->queue, share};
  if (share->place != Share::kUnlisted) return level.shares.Change(rank);
  level.shares.Insert(rank);
  share->subscription->ready_levels |= bit;
}

Choice ReadyIndex::First(Subscription* subscription, int urgency, Time now, Choose choose) {
  const Heap<Share::Rank>& shares = subscription->levels[static_cast<size_t>(urgency)].shares;
  // A rank is a lower bound of its account, so only the first has to be exact.
  for (int i = 0; shares.size() > 1 && i < kRefreshesMax; ++i) {
    Share* first = shares.first().share;
    BringUpToDate(first, now);
    if (first->account.total() == shares.first().total) break;
    Publish(first);
  }
  Choice choice;
  shares.ForEach([&](const Share::Rank& rank) {
    choice = {choose(*rank.share), rank.share};
    return choice.lane == nullptr;
  });
  return choice;
}

uint32_t ReadyIndex::TurnOf(const Share& share) {
  return LevelOf(share).shares.size() > 1 ? std::max(ClampTasks(kQueueTurn / ExpectedRun(share)), 1U) : UINT32_MAX;
}

Choice ReadyIndex::FindLowerTurn(const Share& urgent, Time now, absl::FunctionRef<Choice(int)> first_at) {
  Subscription* subscription = urgent.subscription;
  for (unsigned lower = LowerLevels(*subscription, urgent.urgency); lower != 0; lower &= lower - 1) {
    const int urgency = std::countr_zero(lower);
    TimeAccount& turns = subscription->levels[static_cast<size_t>(urgency)].lower_turns;
    turns.Accrue(now);
    if (turns.total() >= 0) continue;
    Choice choice = first_at(urgency);
    if (choice.lane == nullptr) {
      turns.used = -turns.pending;  // credit that cannot be used is not saved
      continue;
    }
    const Share& share = *choice.share;
    if (share.usual_run != 0) {
      choice.max_tasks = ClampTasks(-turns.total() / share.usual_run);
    } else {
      // Tasks of unknown length are assumed to be like the urgent ones, and are tried one at a time.
      const bool has_credit = share.account.running == 0 && -turns.total() >= ExpectedRun(urgent);
      choice.max_tasks = has_credit && !IsTryingLowerTask(*subscription) ? 1 : 0;
    }
    choice.lower_turn = true;
    if (choice.max_tasks > 0) return choice;
  }
  return {};
}

ShareCharge ReadyIndex::PrepareCharge(const Choice& choice, Time now) {
  const Share& share = *choice.share;
  if (!IsDivided(*share.subscription)) return {};
  const uint16_t waiting = choice.lower_turn ? 0 : LowerLevels(*share.subscription, share.urgency);
  return {ExpectedRun(share) - now, share.id, waiting, choice.lower_turn};
}

void ReadyIndex::ChargeShare(const Choice& choice, uint32_t tasks, Time now) {
  Share* share = choice.share;
  Level& level = LevelOf(*share);
  if (!IsDivided(*share->subscription)) {
    share->account.used = level.floor + 1;  // a second queue will go first
    return;
  }
  BringUpToDate(share, now);
  level.floor = std::max(level.floor, share->account.used);
  share->floor_seen = level.floor;
  share->account.Charge(now, tasks, ExpectedRun(*share));  // First updates its rank
  if (choice.lower_turn) {
    level.lower_turns.Charge(now, tasks, ExpectedRun(*share));
  } else {
    level.lower_turns.used = 0;  // nothing more urgent waits, so neither credit nor debt remains
  }
}

void ReadyIndex::SettleShare(const ShareCharge& charge, Span run, Time now) {
  const auto found = shares_by_id_.find(charge.share);
  if (found == shares_by_id_.end()) return;  // its last worker has left
  Share* share = found->second;
  if (run > 0) {
    run = std::max(run, kShortestRun);
    share->usual_run = share->usual_run == 0 ? run : LearnRunTime(share->usual_run, run);
  }
  BringUpToDate(share, now);
  share->account.Settle(now, charge.offset, run);
  if (share->place != Share::kUnlisted) Publish(share);
  if (charge.lower_turn) LevelOf(*share).lower_turns.Settle(now, charge.offset, run);
  if (charge.waiting_levels == 0) return;
  // Rounded up, so that the credit of 15 equal tasks pays for one.
  const Span parts = kUrgentParts * std::popcount(charge.waiting_levels);
  const Span credit = (run + parts - 1) / parts;
  for (unsigned lower = charge.waiting_levels; lower != 0; lower &= lower - 1) {
    share->subscription->levels[static_cast<size_t>(std::countr_zero(lower))].lower_turns.used -= credit;
  }
}

Span ReadyIndex::TimeUsed(const Share& share, Time now) {
  TimeAccount account = share.account;
  account.Accrue(now);
  return account.total() + ForfeitedTime(share, account.total());
}

}  // namespace penstock::broker
