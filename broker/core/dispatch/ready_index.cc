#include "broker/core/dispatch/ready_index.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "broker/model/labels.h"
#include "broker/model/release.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

constexpr int kMostUrgent = kUrgencies - 1;
// The most that GroupAccount::prepaid holds: as long as a thread may wait for its turn on a busy machine.
constexpr Span kPrepaidMax = 30 * kMilli;
// From here on what a group owes counts at once.
constexpr Span kLittle = kMilli;

// What a task that ran for so long is charged with.
Span UsedBy(GroupAccount* account, Span run) {
  if (run <= 0) return 0;
  const Span used = std::max(run - account->prepaid, kShortestRun);
  account->prepaid = static_cast<uint16_t>(std::min(account->prepaid + used - run, kPrepaidMax));
  return used;
}

// The account of a class's newcomers since the floor has been there. As with names that collide, a group that happened
// to have this one would share it, for a while.
uint64_t NewcomersName(const LaneClass& lane_class, Span floor) {
  const uint64_t place = uint64_t{lane_class.type.value()} << 4 | static_cast<uint64_t>(lane_class.urgency);
  // Odd numbers with bits all over (2^64 divided by the golden ratio, and by its square).
  const uint64_t mixed = static_cast<uint64_t>(floor) * 0x9E3779B97F4A7C15 ^ place * 0x61C8864680B583EB;
  return mixed | 1;  // 0 is taken by tasks without a group
}

}  // namespace

// --- subscriptions ---

Fit FitOf(const CoreState& state, const Subscription& subscription, const QueueState& queue, TypeId type) {
  if (subscription.takes_graphs) return state.IsGraph(type) ? Fit::kYes : Fit::kNo;
  if (!subscription.queues.contains(queue.name)) return Fit::kNo;
  const bool any_type = subscription.pull && subscription.types.empty();
  if (!any_type && !subscription.types.contains(ToAbsl(state.TypeName(type)))) return Fit::kNo;
  const std::string_view labels = state.TypeLabels(type);
  const std::string_view release = releases::ReleaseOf(labels);
  if (!release.empty() && release != subscription.release) return Fit::kNo;
  for (std::string_view label : SplitLabels(labels)) {
    if (!subscription.labels.contains(ToAbsl(label))) return Fit::kLabelsMissing;
  }
  return subscription.retiring && release.empty() ? Fit::kRetiring : Fit::kYes;
}

bool ReadyIndex::Matches(const Subscription& subscription, const LaneClass& lane_class) const {
  const QueueState* queue = state_.FindQueue(lane_class.queue);
  return queue != nullptr && FitOf(state_, subscription, *queue, lane_class.type) == Fit::kYes;
}

// --- lanes ---

LaneClass* ReadyIndex::ClassFor(QueueId queue, TypeId type, int urgency) {
  std::unique_ptr<LaneClass>& lane_class = classes_[{queue, type, urgency}];
  if (lane_class == nullptr) {
    lane_class = std::make_unique<LaneClass>();
    lane_class->queue = queue;
    lane_class->type = type;
    lane_class->urgency = urgency;
    lane_class->precedence = state_.PrecedenceOf(type);
    lane_class->blocked = IsBlocked(*state_.FindQueue(queue));
    if (graphs_ != nullptr && Matches(*graphs_, *lane_class)) Join(graphs_, lane_class.get());
    for (const auto& [key, subscription] : SubscribersOf(*state_.FindQueue(queue))) {
      if (Matches(*subscription, *lane_class)) Join(subscription, lane_class.get());
    }
  }
  return lane_class.get();
}

QueueGroups& ReadyIndex::GroupsOf(QueueId queue) {
  std::unique_ptr<QueueGroups>& groups = groups_[queue];
  if (groups == nullptr) {
    groups = std::make_unique<QueueGroups>();
    groups->queue = state_.FindQueue(queue);
  }
  return *groups;
}

GroupAccount* ReadyIndex::AccountFor(QueueGroups& groups, uint64_t name, Span used) {
  if (const auto found = groups.accounts.find(name); found != groups.accounts.end()) return found->get();
  auto account = std::make_unique<GroupAccount>();
  account->owner = &groups;
  account->name = name;
  account->used = used;
  account->weight = groups.queue->WeightOf(name);
  GroupAccount* added = groups.accounts.insert(std::move(account)).first->get();
  NoteShared(groups);
  return added;
}

void ReadyIndex::Arrive(GroupAccount* account) {
  if (account->active++ > 0) return;
  QueueGroups& groups = *account->owner;
  if (!groups.idle.empty()) groups.idle.erase({account->used, account->name});
  account->used = std::max(account->used, groups.floor);
}

ReadyGroup* ReadyIndex::GroupFor(LaneClass* lane_class, const Lane& lane) {
  if (lane.group == 0 && lane_class->nameless != nullptr) return lane_class->nameless;
  QueueGroups& groups = GroupsOf(lane_class->queue);
  // All FIFO keys of a group are one group from the start, however many they are.
  const bool newcomer = lane.group != 0 && !lane.key.fifo && !groups.accounts.contains(lane.group);
  const uint64_t name = newcomer ? NewcomersName(*lane_class, groups.floor) : lane.group;
  GroupAccount* account = AccountFor(groups, name, groups.floor);
  for (ReadyGroup* group = account->ready.get(); name != 0 && group != nullptr; group = group->next.get()) {
    if (group->owner == lane_class) return group;
  }
  auto group = std::make_unique<ReadyGroup>();
  group->owner = lane_class;
  group->account = account;
  group->next = std::move(account->ready);
  account->ready = std::move(group);
  if (name == 0) lane_class->nameless = account->ready.get();
  return account->ready.get();
}

void ReadyIndex::Put(Lane* lane, TypeId type, uint8_t priority, Time since) {
  const int urgency = kMostUrgent - priority;
  ReadyGroup* group = lane->ready;
  if (group != nullptr && group->owner->type == type && group->owner->urgency == urgency) {
    if (lane->ready_since == since) return;
    if (lane->is_ready()) group->lanes.Erase({lane->ready_since, lane->id});
  } else {
    Remove(lane);
    group = GroupFor(ClassFor(lane->key.queue, type, urgency), *lane);
  }
  if (group->since == kNever) Arrive(group->account);
  group->lanes.Insert({since, lane->id});
  lane->ready = group;
  lane->ready_since = since;
  Update(group);
}

void ReadyIndex::Remove(Lane* lane) {
  if (!lane->is_ready()) return;
  ReadyGroup* group = lane->ready;
  group->lanes.Erase({lane->ready_since, lane->id});
  lane->ready_since = kNever;
  if (lane->group != 0) lane->ready = nullptr;  // which may go now
  Update(group);
}

void ReadyIndex::Update(ReadyGroup* group) {
  LaneClass* lane_class = group->owner;
  GroupAccount* account = group->account;
  const Time since = group->lanes.empty() ? kNever : group->lanes.first().first;
  if (since == group->since && (since == kNever || account->used == group->used)) return;
  const Time before = group->since;
  group->since = since;
  group->used = account->used;
  if (before == kNever) {
    lane_class->order.Insert(group->rank());
    lane_class->by_since.Insert({since, group});
  } else if (since != kNever) {
    lane_class->order.Change(group->rank());
    if (before != since) lane_class->by_since.Change({since, group});
  } else {
    lane_class->order.Erase(group->place_in_order);
    lane_class->by_since.Erase(group->place_by_since);
    --account->active;
    if (account->name != 0) {  // that of tasks without a group comes and goes with every batch: it stays
      std::unique_ptr<ReadyGroup>* link = &account->ready;
      while (link->get() != group) link = &(*link)->next;
      *link = std::move(group->next);
      Rest(account);
    }
  }
  Publish(lane_class);
}

void ReadyIndex::SortFirst(LaneClass* lane_class) {
  while (!lane_class->order.empty()) {
    ReadyGroup* group = lane_class->order.first().group;
    if (group->used == group->account->used) return;
    group->used = group->account->used;
    lane_class->order.Change(group->rank());
  }
}

void ReadyIndex::Publish(LaneClass* lane_class) {
  SortFirst(lane_class);
  std::optional<Share::ClassRank> rank;
  if (!lane_class->blocked && !lane_class->parked && !lane_class->order.empty()) {
    const ReadyGroup::Rank& first = lane_class->order.first();
    rank = {first.used, first.since, lane_class->type, lane_class};
  }
  if (rank != lane_class->rank) SetRank(lane_class, rank);
}

void ReadyIndex::SetParked(QueueId queue, TypeId type, int urgency, bool parked) {
  auto found = classes_.find({queue, type, urgency});
  if (found == classes_.end()) return;
  found->second->parked = parked;
  Publish(found->second.get());
}

void ReadyIndex::RefreshBlocked(const QueueState& queue) {
  ForEachClass(queue.id, [&](LaneClass* lane_class) {
    lane_class->blocked = IsBlocked(queue);
    Publish(lane_class);
  });
}

void ReadyIndex::SetWeights(const QueueState& queue) {
  auto found = groups_.find(queue.id);
  if (found == groups_.end()) return;
  for (const auto& account : found->second->accounts) account->weight = queue.WeightOf(account->name);
}

// --- precedence ---

Lane* ReadyIndex::FirstOfGroup(const LaneClass& lane_class, uint64_t group) const {
  const ReadyGroup* ready = group == 0 ? lane_class.nameless : nullptr;
  const auto& accounts = lane_class.order.first().group->account->owner->accounts;
  if (const auto account = accounts.find(group); group != 0 && account != accounts.end()) {
    ready = (*account)->ready.get();
    while (ready != nullptr && ready->owner != &lane_class) ready = ready->next.get();
  }
  if (ready != nullptr && !ready->lanes.empty()) return state_.FindLane(ready->lanes.first().second);
  // A newcomer's lane is not listed under its group's account.
  const auto priority = static_cast<uint8_t>(kMostUrgent - lane_class.urgency);
  Lane* lane = state_.FindLane(LaneKey{lane_class.queue, lane_class.type, priority, false, group});
  return lane != nullptr && lane->is_ready() ? lane : nullptr;
}

Lane* ReadyIndex::FindOvertaker(const Subscription& subscription, const Lane& next,
                                absl::FunctionRef<bool(const Lane&)> accepts) const {
  const LaneClass& own = *next.ready->owner;
  Lane* best = nullptr;
  uint32_t needed = own.precedence + 1;
  const auto& classes = subscription.overtakers;
  for (auto it = classes.lower_bound({own.urgency, own.queue, TypeId()}); it != classes.end(); ++it) {
    const LaneClass& other = *it->second;
    if (other.urgency != own.urgency || other.queue != own.queue) break;
    if (other.precedence < needed) continue;
    const bool tie = best != nullptr && other.precedence == needed;
    Lane* lane = FirstOfGroup(other, next.group);
    if (lane == nullptr || (tie && lane->ready_since >= best->ready_since)) continue;
    if (!Compete(*lane, next) || !accepts(*lane)) continue;
    best = lane;
    needed = other.precedence;
  }
  return best;
}

void ReadyIndex::CountOvertakes(Lane* lane, uint32_t tasks) {
  // Its group has been charged, so it must not keep the turn of a newcomer.
  if (lane->ready->account->name != lane->group) LeaveNewcomers(lane);
  lane->ready->overtaken += tasks;
}

// --- groups ---

void ReadyIndex::NoteShared(const QueueGroups& groups) {
  const auto& accounts = groups.accounts;
  groups.queue->shared = accounts.size() > 1 || (accounts.size() == 1 && !accounts.contains(uint64_t{0}));
}

void ReadyIndex::MoveAccount(GroupAccount* account, Span used) {
  const bool back = used < account->used;
  account->used = used;
  // Neither changes the list, since no lane comes or goes.
  for (ReadyGroup* group = account->ready.get(); group != nullptr; group = group->next.get()) {
    if (back) {
      Update(group);
    } else if (group->since != kNever && group->place_in_order == 0) {
      Publish(group->owner);
    }
  }
}

void ReadyIndex::LeaveNewcomers(Lane* lane) {
  const LaneClass& lane_class = *lane->ready->owner;
  const Time since = lane->ready_since;
  Remove(lane);
  Put(lane, lane_class.type, static_cast<uint8_t>(kMostUrgent - lane_class.urgency), since);
}

Span ReadyIndex::Expected(TypeId type) const {
  const auto usual = usual_run_.find(state_.BaseType(type));
  return std::max(usual == usual_run_.end() ? kUsualRun : usual->second, kShortestRun);
}

bool ReadyIndex::IsCounted(TypeId type) const { return Expected(type) == kShortestRun; }

void ReadyIndex::Charge(Lane* lane, uint32_t tasks, Span expected) {
  GroupAccount* account = lane->ready == nullptr ? nullptr : lane->ready->account;
  QueueGroups& groups = account == nullptr ? GroupsOf(lane->key.queue) : *account->owner;
  const bool newcomer = account != nullptr && account->name != lane->group;
  if (account == nullptr || newcomer)
    account = AccountFor(groups, lane->group, newcomer ? account->used : groups.floor);
  // Its first short runs are covered as later ones are.
  if (expected == kShortestRun && !std::exchange(account->has_prepaid, true)) account->prepaid = kPrepaidMax;
  // Its account may rest, from a lane of another type: it is not to be forgotten now.
  if (newcomer && !groups.idle.empty()) groups.idle.erase({account->used, account->name});
  RaiseFloor(groups, account->used);
  account->running += tasks;
  const Span used = account->used + std::exchange(account->owed, 0) + tasks * expected * 1'000 / account->weight;
  MoveAccount(account, used);
  if (newcomer) {
    LeaveNewcomers(lane);
    // The floor may have risen while it stood there: it does not begin anew.
    if (account->used != used) MoveAccount(account, used);
  }
}

void ReadyIndex::Settle(QueueId queue, uint64_t name, Span charged, Span used) {
  auto groups = groups_.find(queue);
  if (groups == groups_.end()) return;
  auto found = groups->second->accounts.find(name);
  if (found == groups->second->accounts.end()) return;
  GroupAccount* account = found->get();
  if (account->running > 0) --account->running;
  used = UsedBy(account, used);
  account->owed += (used - charged) * 1'000 / account->weight;
  const bool rests = account->ready == nullptr && account->running == 0;
  if (account->owed != 0 && (rests || std::abs(account->owed) >= kLittle)) {
    MoveAccount(account, account->used + std::exchange(account->owed, 0));
  }
  Rest(account);
}

void ReadyIndex::Learn(TypeId type, Span run_duration) {
  auto [usual, added] = usual_run_.try_emplace(state_.BaseType(type), run_duration);
  if (!added) usual->second = LearnRunTime(usual->second, run_duration);
}

void ReadyIndex::Rest(GroupAccount* account) {
  QueueGroups& groups = *account->owner;
  if (account->ready != nullptr || account->running > 0) return;
  if (account->used <= groups.floor) {
    groups.accounts.erase(account->name);
    NoteShared(groups);
  } else {
    groups.idle.insert({account->used, account->name});
  }
}

void ReadyIndex::RaiseFloor(QueueGroups& groups, Span used) {
  if (used <= groups.floor) return;
  groups.floor = used;
  if (groups.idle.empty() || groups.idle.begin()->first > used) return;
  while (!groups.idle.empty() && groups.idle.begin()->first <= used) {
    groups.accounts.erase(groups.idle.begin()->second);
    groups.idle.erase(groups.idle.begin());
  }
  NoteShared(groups);
}

// --- views ---

void ReadyIndex::VisitLanes(const LaneClass& lane_class, absl::FunctionRef<bool(Lane* lane)> visit) const {
  bool more = true;
  lane_class.order.ForEach([&](const ReadyGroup::Rank& rank) {
    rank.group->lanes.ForEach([&](const std::pair<Time, LaneId>& entry) {
      Lane* lane = state_.FindLane(entry.second);
      more = lane == nullptr || visit(lane);
      return more;
    });
    return more;
  });
}

void ReadyIndex::VisitReady(absl::FunctionRef<bool(const LaneClass& lane_class, const Lane& lane)> visit) const {
  for (const auto& [key, lane_class] : classes_) {
    bool more = true;
    VisitLanes(*lane_class, [&, &of = *lane_class](const Lane* lane) { return more = visit(of, *lane); });
    if (!more) return;
  }
}

std::pair<Time, LaneId> ReadyIndex::Oldest(QueueId queue) const {
  std::pair<Time, LaneId> oldest{kNever, LaneId()};
  for (auto it = classes_.lower_bound({queue, TypeId(), 0}); it != classes_.end(); ++it) {
    if (std::get<0>(it->first) != queue) break;
    if (!it->second->by_since.empty()) oldest = std::min(oldest, it->second->by_since.first().group->lanes.first());
  }
  return oldest;
}

uint64_t ReadyIndex::Suspects(QueueId queue) const {
  uint64_t suspects = 0;
  auto it = classes_.lower_bound({queue, WithIsolation(TypeId(), Isolation::kSuspect), 0});
  for (; it != classes_.end() && it->second->queue == queue; ++it) {
    VisitLanes(*it->second, [&](Lane* lane) {
      suspects += lane->key.fifo ? 1 : lane->timed_count();
      return true;
    });
  }
  return suspects;
}

std::vector<TypeId> ReadyIndex::ReadyTypes(QueueId queue) const {
  std::vector<TypeId> types;
  for (auto it = classes_.lower_bound({queue, TypeId(), 0}); it != classes_.end(); ++it) {
    if (std::get<0>(it->first) != queue) break;
    if (it->second->order.empty()) continue;
    if (types.empty() || types.back() != it->second->type) types.push_back(it->second->type);
  }
  return types;
}

}  // namespace penstock::broker
