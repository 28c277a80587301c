#include "broker/core/dispatch/dispatcher.h"

#include <algorithm>
#include <bit>

#include "broker/core/releases/types.h"
#include "broker/core/tasks/waiting_bytes.h"
#include "broker/model/labels.h"
#include "broker/model/release.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

// Dealt out in one batch at most, so that a batch stays small enough to commit quickly.
constexpr uint32_t kTasksPerRun = 8'192;
constexpr int kGraphsPerRun = 512;
constexpr size_t kBytesPerRun = 4 << 20;
// Given to a session in one go when no other queue or session waits.
constexpr uint32_t kChunk = 256;
// And where groups share the queue.
constexpr uint32_t kSharedChunk = 8;
constexpr size_t kUnhandledShown = 10;
// Blocks looked at for the age of a queue's oldest task; the next question goes on from there.
constexpr int kFrontsLooked = 16;
// Lanes that a session without a free slot passes over, since a throttle counts them.
constexpr int kPassedOver = 16;
// Of those who wait for a throttle; a bound for lanes that time or an operator lets go all at once.
constexpr int kUnparkedPerRun = 256;

// 0: it has a free slot; 1: it would prefetch.
int TierOf(const Session& session, uint32_t running) {
  if (session.pull) return session.only_prefetches ? 1 : 0;
  return running < session.concurrency ? 0 : 1;
}

// Precedes ReadyIndex::Add, because a type must not change while a subscription fits it.
template <class Subscriptions>
void ReuseTypesFor(CoreContext& context, const Subscription& added, const Subscriptions& all) {
  releases::Names names(added.types.begin(), added.types.end());
  releases::Names subscribed;
  for (const auto& [key, other] : all) {
    subscribed.insert(other->release);
    if (other.get() == &added || other->release != added.release) continue;
    for (const std::string& name : other->types) names.erase(name);
    if (names.empty()) return;
  }
  releases::ReuseTypes(context, added.release, names, subscribed);
}

}  // namespace

// --- subscriptions ---

void Dispatcher::SessionConnected(Session* session) {
  std::vector<std::string> queues = session->queues;
  std::vector<std::string> types;
  for (const HandledType& type : session->types) types.push_back(type.type);
  std::sort(queues.begin(), queues.end());
  std::sort(types.begin(), types.end());
  std::string labels = LabelText(session->labels);
  if (session->durable_steps) labels = releases::StartedLabels(labels, session->release);
  const std::string key =
      fmt::format("{}{}|{}|{}{}", session->pull ? "~" : "", fmt::join(queues, ","), fmt::join(types, ","), labels,
                  session->release.empty() ? "" : fmt::format(" {} {}", session->release, session->retiring));
  std::unique_ptr<Subscription>& subscription = subscriptions_[key];
  const bool added = subscription == nullptr;
  if (added) {
    subscription = std::make_unique<Subscription>();
    subscription->id = next_subscription_++;
    subscription->key = key;
    subscription->pull = session->pull;
    subscription->release = session->release;
    subscription->retiring = session->retiring;
    subscription->queues = {queues.begin(), queues.end()};
    subscription->types = {types.begin(), types.end()};
    for (std::string_view label : SplitLabels(labels)) subscription->labels.emplace(label);
    if (!session->release.empty()) ReuseTypesFor(context_, *subscription, subscriptions_);
  }
  session->subscription = subscription.get();
  subscription->sessions[session->number] = session;
  if (added) ready_.Add(subscription.get());
  SessionChanged(session);
}

void Dispatcher::SessionEnds(Session* session) {
  ++version_;
  Delist(session);
  reservations_.Release(session->number);
  Subscription* subscription = session->subscription;
  session->subscription = nullptr;
  if (subscription == nullptr) return;
  subscription->sessions.erase(session->number);
  if (!subscription->sessions.empty()) return;
  ready_.Remove(subscription);
  subscriptions_.erase(subscriptions_.find(subscription->key));
}

void Dispatcher::ThrottlesChanged() {
  for (const auto& [key, subscription] : subscriptions_) {
    if (subscription->refusals > 0) ready_.Wake(subscription.get());
  }
}

void Dispatcher::SessionChanged(Session* session) {
  ++version_;
  if (!session->connected() || session->draining) reservations_.Release(session->number);
  Delist(session);
  Enlist(session);
}

Unwilling Dispatcher::WhyNot(const Session& session, const LeaseList& leases) const {
  if (!session.connected() || session.subscription == nullptr) return Unwilling::kAway;
  if (session.pull) return session.credit == 0 ? Unwilling::kNoCredit : Unwilling::kNo;
  if (session.draining) return Unwilling::kDraining;
  if (leases.alone > 0) return Unwilling::kIsolating;
  if (session.credit == 0) return Unwilling::kNoCredit;
  if (session.send_account != nullptr && session.send_account->blocked()) return Unwilling::kSendBudget;
  return leases.count >= context_.options.max_tasks_per_worker ? Unwilling::kManyTasks : Unwilling::kNo;
}

Unwilling Dispatcher::WhyNot(const Session& session, int tier, const TaskPlace& place) const {
  if (tier > 0 && meters_.Counted(place)) return Unwilling::kNoFreeSlot;
  if (session.type_credits.empty()) return Unwilling::kNo;
  auto limited = session.type_credits.find(ToAbsl(context_.state.TypeName(place.type)));
  return limited != session.type_credits.end() && limited->second == 0 ? Unwilling::kNoTypeCredit : Unwilling::kNo;
}

Unwilling Dispatcher::WhyNot(const Session& session, const TaskPlace& place) const {
  if (reservations_.Has(session.number)) return Unwilling::kIsolating;
  const LeaseList& leases = context_.state.LeasesOf(session.number);
  if (const Unwilling why = WhyNot(session, leases); why != Unwilling::kNo) return why;
  const int tier = TierOf(session, leases.count);
  if (const Unwilling why = WhyNot(session, tier, place); why != Unwilling::kNo) return why;
  const Lane* next = context_.state.FindLane(session.subscription->awaits_free_slot);
  return tier > 0 && next != nullptr && NeedsFreeSlot(*next) ? Unwilling::kAwaitsSlot : Unwilling::kNo;
}

bool Dispatcher::NeedsFreeSlot(const Lane& lane) const {
  return lane.is_ready() && meters_.Counted(deliverer_.PlaceOf(lane, lane.ready->owner->type));
}

void Dispatcher::Enlist(Session* session) {
  if (stopped_) return;
  const LeaseList& leases = context_.state.LeasesOf(session->number);
  if (WhyNot(*session, leases) != Unwilling::kNo) return;
  session->tier = TierOf(*session, leases.count);
  session->load = leases.count;
  session->turn = next_turn_++;
  session->subscription->takers.insert({session->tier, session->load, session->turn, session->number});
  if (session->tier == 0) ++session->subscription->free_takers;
  ready_.Wake(session->subscription);
}

void Dispatcher::Delist(Session* session) {
  if (session->turn == 0) return;
  session->subscription->takers.erase({session->tier, session->load, session->turn, session->number});
  if (session->tier == 0) --session->subscription->free_takers;
  session->turn = 0;
}

// --- lanes ---

void Dispatcher::Restore() {
  deliverer_.Restore();
  for (const auto& [id, lane] : context_.state.lanes()) {
    Refresh(lane.get());
    context_.heads.Rest();
  }
}

void Dispatcher::Refresh(Lane* lane) {
  context_.stats.MarkChanged(lane->queue);  // its oldest task may change without its counters
  const auto head = deliverer_.HeadOf(lane);
  if (head) {
    ready_.Put(lane, head->type, head->priority, head->since);
  } else {
    ready_.Remove(lane);
  }
  // Behind the task that has a FIFO key older ones may wait, whether that one is ready or not.
  if (lane->hold() != nullptr || lifecycle_.stuck_table().FindByKey(lane->key) != nullptr) {
    HoldBack(lane);
  } else {
    held_back_.Remove(*lane);
  }
  if (lane->queue->settings.drop_oldest && !lane->key.fifo &&
      context_.state.PrecedenceOf(lane->key.type) != kStartedPrecedence) {
    drop_order_.Set(*lane, head ? head->since : kNever);
  }
}

void Dispatcher::HoldBack(Lane* lane) {
  const Deliverer::Oldest oldest = deliverer_.OldestOf(lane);
  held_back_.Set(*lane, oldest.since, oldest.type);
}

void Dispatcher::RefreshChanged(QueueId only) {
  // By index: refreshing may note further changes.
  for (size_t i = 0; i < context_.state.changes().lanes.size(); ++i) {
    const auto& change = context_.state.changes().lanes[i];
    if (!only.empty() && change.key.queue != only) continue;
    Lane* lane = context_.state.FindLane(change.lane);
    if (lane == nullptr) continue;
    Refresh(lane);
    if (meters_.has_claims()) meters_.RecheckClaim(*lane);
  }
}

void Dispatcher::RefreshQueue(const QueueState& queue) {
  ready_.RefreshBlocked(queue);
  ready_.SetWeights(queue);
}

void Dispatcher::RefreshDropOrder(const QueueState& queue) {
  drop_order_.Forget(queue.id);
  if (!queue.settings.drop_oldest) return;
  for (LaneId id : queue.lanes) Refresh(context_.state.FindLane(id));
}

void Dispatcher::Drop(Lane* lane) {
  meters_.DropLane(lane->id);
  ready_.Remove(lane);
  drop_order_.Remove(*lane);
  held_back_.Remove(*lane);
}

// --- making room ---

bool Dispatcher::CanDrop(const QueueState& queue, uint64_t tasks, uint64_t bytes) {
  RefreshChanged(queue.id);
  uint64_t found_tasks = 0;
  uint64_t found_bytes = 0;
  for (const auto& [since, id] : drop_order_.Of(queue.id)) {
    const Lane* lane = context_.state.FindLane(id);
    found_tasks += lane->fresh_count + lane->timed_due();
    if (found_bytes < bytes) {
      VisitWaiting(context_, lifecycle_, *lane, true, [&](TaskId task, uint64_t size) {
        if (queue.counts_bytes_of(task)) found_bytes += size;
        return found_bytes < bytes;
      });
    }
    if (found_tasks >= tasks && found_bytes >= bytes) return true;
  }
  return found_tasks >= tasks && found_bytes >= bytes;
}

std::vector<TaskId> Dispatcher::DropOldest(QueueState* queue, uint64_t tasks, uint64_t bytes) {
  std::vector<TaskId> dropped;
  const uint64_t tasks_before = queue->waiting();
  const uint64_t bytes_before = queue->waiting_bytes;
  const auto first = [&] {
    const LaneOrder::Lanes& lanes = drop_order_.Of(queue->id);
    return lanes.empty() ? LaneId() : lanes.begin()->second;
  };
  while (tasks_before - queue->waiting() < tasks || bytes_before - queue->waiting_bytes < bytes) {
    const LaneId oldest = first();
    if (oldest.empty()) break;  // only after damage: CanDrop has found them
    Lane* lane = context_.state.FindLane(oldest);
    // Those at its front may have left it out of turn (cancelled, expired, changed): since when the first of the others
    // has waited shows only once they are looked at.
    (void)deliverer_.FirstOf(lane);
    Refresh(lane);
    if (first() != oldest) continue;
    if (const std::optional<TaskId> task = deliverer_.DropHead(lane)) dropped.push_back(*task);
    Refresh(lane);
  }
  return dropped;
}

// --- dealing out ---

void Dispatcher::Prepare() { RefreshChanged(QueueId()); }

bool Dispatcher::StartGraphs() {
  if (stopped_ || !ReadyIndex::HasReady(graphs_)) return false;
  const int before = graphs_started_;
  const auto choose = [this](const Share& share) { return ready_.FirstOf(*share.classes.first().lane_class); };
  for (int urgency = 0; urgency < kUrgencies && graphs_started_ < kGraphsPerRun;) {
    if (Lane* lane = FirstOpen(&graphs_, urgency, choose).lane) {
      deliverer_.TakeGraph(lane);
      ++graphs_started_;
      Refresh(lane);
    } else {
      ++urgency;
    }
  }
  return graphs_started_ > before;
}

bool Dispatcher::Run() {
  const bool done = Deal();
  deliverer_.EndBatch();
  return std::exchange(graphs_started_, 0) < kGraphsPerRun && done;
}

bool Dispatcher::Deal() {
  ++version_;
  Prepare();
  if (stopped_) return true;
  const uint64_t taken_before = deliverer_.taken();
  deliverer_.set_bytes_limit(context_.delivered_bytes + kBytesPerRun);
  if (meters_.has_claims()) {
    meters_.ReviewClaims([this](const QueueState& queue, TypeId type) {
      return context_.state.IsGraph(type) || FindWorkers(queue, type).fitting.connected > 0;
    });
  }
  meters_.Wake();
  Unpark();
  if (!ServeBudgetWaiters()) return false;
  int unparked = 0;
  bool progress = true;
  while (progress) {
    progress = StartGraphs();
    if (ready_.ServeCandidates([this](Subscription* subscription) { return Serve(subscription); })) progress = true;
    if (deliverer_.taken() - taken_before >= kTasksPerRun || deliverer_.full()) return !progress;
    if (!progress && Unpark()) {
      if (++unparked == kUnparkedPerRun) return false;
      progress = true;
    }
  }
  return true;
}

ReadyIndex::Served Dispatcher::Serve(Subscription* subscription) {
  using Served = ReadyIndex::Served;
  if (subscription->pull) {
    if (deliverer_.full()) return Served::kSome;  // makes Deal request another batch
    return serve_poll_(sessions_->Find(subscription->takers.begin()->session)) ? Served::kSome : Served::kNone;
  }
  revisit_ = false;
  if (ServeOne(subscription)) return Served::kSome;
  return revisit_ ? Served::kNone : Served::kNoneUntilChange;
}

bool Dispatcher::Unpark() {
  return meters_.Unpark([this](const Parked& waiter) {
    if (waiter.lane.empty()) {
      ready_.SetParked(waiter.queue, waiter.type, waiter.urgency, false);
    } else if (Lane* lane = context_.state.FindLane(waiter.lane)) {
      Refresh(lane);
    }
  });
}

Choice Dispatcher::FirstOpen(Subscription* subscription, int urgency, ReadyIndex::Choose choose) {
  while (true) {
    const Choice choice = ReadyIndex::First(subscription, urgency, context_.now.wall, choose);
    if (choice.lane == nullptr || !meters_.any() || !ParkIfClosed(choice.lane)) return choice;
  }
}

bool Dispatcher::ParkIfClosed(Lane* lane) {
  const LaneClass& lane_class = *lane->ready->owner;
  const TaskPlace place = deliverer_.PlaceOf(*lane, lane_class.type);
  MeterVerdict verdict = meters_.Check(place, nullptr);
  if (verdict.open() || (verdict.by_claim && deliverer_.PassesClaims(lane))) return false;
  if (meters_.has_claims()) meters_.NoteRefusal(place, &verdict);
  if (verdict.whole_class) {
    meters_.Wait(verdict, {LaneId(), lane_class.queue, lane_class.type, lane_class.urgency});
    ready_.SetParked(lane_class.queue, lane_class.type, lane_class.urgency, true);
  } else {
    meters_.Wait(verdict, {lane->id, QueueId(), TypeId(), 0});
    ready_.Remove(lane);
    HoldBack(lane);
    context_.stats.MarkChanged(lane->queue);
  }
  return true;
}

Dispatcher::Turn Dispatcher::BeginTurn(const Session& session, const Choice& choice) {
  Turn turn = session.subscription->overtakers.empty() ? Turn{choice.lane} : Overtake(session, choice.lane);
  if (ReadyIndex::IsDivided(*session.subscription)) {
    turn.max_tasks = std::min({turn.max_tasks, choice.max_tasks, ReadyIndex::TurnOf(*choice.share)});
  }
  deliverer_.set_share_charge(ReadyIndex::PrepareCharge(choice, context_.now.wall));
  return turn;
}

void Dispatcher::EndTurn(const Choice& choice, const Turn& turn, uint32_t given) {
  if (given == 0) return;
  ReadyIndex::ChargeShare(choice, given, context_.now.wall);
  turn.lane->ready->overtaken = 0;
  if (turn.overtaken != nullptr) ready_.CountOvertakes(turn.overtaken, given);
}

Dispatcher::Turn Dispatcher::Overtake(const Session& session, Lane* chosen) {
  if (reservations_.Has(session.number)) return {chosen};
  const auto accepts = [&](const Lane& lane) {
    const LaneClass& lane_class = *lane.ready->owner;
    if (IsSuspect(lane_class.type) && !TakesSuspect(session, lane_class)) return false;
    return WhyNot(session, session.tier, deliverer_.PlaceOf(lane, lane_class.type)) == Unwilling::kNo;
  };
  while (Lane* lane = ready_.FindOvertaker(*session.subscription, *chosen, accepts)) {
    if (meters_.any() && ParkIfClosed(lane)) continue;
    const uint32_t overtaken = chosen->ready->overtaken;
    return overtaken < kMaxOvertakes ? Turn{lane, kMaxOvertakes - overtaken, chosen} : Turn{chosen, 1};
  }
  return {chosen};
}

bool Dispatcher::TakesSuspect(const Session& session, const LaneClass& lane_class) const {
  if (session.pull) return true;
  const LeaseList& leases = context_.state.LeasesOf(session.number);
  if (leases.suspects > 0) return false;
  if (IsolationOf(lane_class.type) != Isolation::kAlone) return true;
  if (sessions_->MayBeDown(session)) return false;
  if (leases.count == 0) return true;
  const SessionNumber holder = reservations_.HolderOf(lane_class.queue, lane_class.type);
  return holder.empty() || holder == session.number;
}

Choice Dispatcher::ReservedLane(Subscription* subscription, const Session& session) {
  if (!reservations_.Has(session.number)) return {};
  const auto choose = [&](const Share& share) {
    return share.FindLane([&](const LaneClass& lane_class) {
      const bool reserved = reservations_.HolderOf(lane_class.queue, lane_class.type) == session.number;
      return reserved ? FirstTaken(session, session.tier, lane_class) : nullptr;
    });
  };
  for (int urgency = 0; urgency < kUrgencies; ++urgency) {
    if (const Choice choice = FirstOpen(subscription, urgency, choose); choice.lane != nullptr) return choice;
  }
  reservations_.Release(session.number);
  return {};
}

Lane* Dispatcher::FirstTaken(const Session& session, int tier, const LaneClass& lane_class) const {
  if (IsSuspect(lane_class.type)) revisit_ = true;
  if (IsSuspect(lane_class.type) && !TakesSuspect(session, lane_class)) return nullptr;
  const TypeId type = WithoutIsolation(lane_class.type);
  if (WhyNot(session, tier, {lane_class.queue, type}) != Unwilling::kNo) return nullptr;
  if (tier == 0 || !meters_.CountsParts(lane_class.queue, type)) return ready_.FirstOf(lane_class);
  revisit_ = true;
  // Ahead of a free slot it takes what no throttle counts, past a few others.
  Lane* first = nullptr;
  int left = kPassedOver;
  ready_.VisitLanes(lane_class, [&](Lane* lane) {
    if (!meters_.Counted(deliverer_.PlaceOf(*lane, lane_class.type))) first = lane;
    return first == nullptr && --left > 0;
  });
  return first;
}

Lane* Dispatcher::FirstTaken(const Session& session, const Share& share) const {
  const auto first_in = [&](int tier) {
    return share.FindLane([&](const LaneClass& lane_class) { return FirstTaken(session, tier, lane_class); });
  };
  if (session.pull) return first_in(0);  // FillPoll stops at a task that needs a free slot
  Lane* lane = first_in(session.tier);
  // A worker that went on prefetching from other queues would never have a free slot for throttled tasks.
  const bool may_wait = session.tier > 0 && ReadyIndex::IsDivided(*share.subscription);
  return lane == nullptr && may_wait && meters_.any() ? first_in(0) : lane;
}

Choice Dispatcher::ChooseLane(Subscription* subscription, const Session& session) {
  const auto first_at = [&](int urgency) {
    return FirstOpen(subscription, urgency, [&](const Share& share) { return FirstTaken(session, share); });
  };
  for (unsigned levels = subscription->ready_levels; levels != 0; levels &= levels - 1) {
    const Choice urgent = first_at(std::countr_zero(levels));
    if (urgent.lane == nullptr) continue;
    if (std::has_single_bit(levels)) return urgent;
    const Choice lower = ReadyIndex::FindLowerTurn(*urgent.share, context_.now.wall, first_at);
    return lower.lane != nullptr ? lower : urgent;
  }
  return {};
}

// Groups that take equal turns need the same blocks at the same time. One whose turn was cut short would need others
// from then on, and read them alone.
uint32_t Dispatcher::ResumeTurn(Lane** lane) {
  const CutTurn cut = std::exchange(cut_turn_, {});
  Lane* const other = cut.left == 0 ? nullptr : context_.state.FindLane(cut.lane);
  if (other == nullptr || !other->is_ready() || other->key.fifo || meters_.any()) return kSharedChunk;
  const LaneClass* lane_class = other->ready->owner;
  if (lane_class != (*lane)->ready->owner || !ready_.IsCounted(lane_class->type)) return kSharedChunk;
  *lane = other;
  return cut.left;
}

Time Dispatcher::NextOldestSince(const Session& session, const Share& share, const Lane& lane) const {
  if (lane.key.fifo) return kNever;
  Time since = kNever;
  lane.ready->lanes.ForEach([&](const std::pair<Time, LaneId>& entry) {
    if (entry.second == lane.id) return true;
    if (ReadyIndex::Compete(lane, *context_.state.FindLane(entry.second))) since = entry.first;
    return false;
  });
  const LaneClass& own = *lane.ready->owner;
  const Lane* other = share.FindLane([&](const LaneClass& lane_class) {
    return &lane_class == &own ? nullptr : FirstTaken(session, session.tier, lane_class);
  });
  const bool competes =
      other != nullptr && ReadyIndex::Compete(lane, *other) && other->ready->owner->precedence >= own.precedence;
  return competes ? std::min(since, other->ready_since) : since;
}

bool Dispatcher::ServeOne(Subscription* subscription) {
  // By position: a session that takes nothing of what is ready is passed over, not served.
  for (const Taker& taker : subscription->takers) {
    const int tier = taker.tier;
    const SessionNumber number = taker.session;
    Session* session = sessions_->Find(number);
    Choice choice = ReservedLane(subscription, *session);
    if (choice.lane == nullptr) choice = ChooseLane(subscription, *session);
    subscription->awaits_free_slot = {};
    if (tier > 0 && meters_.any() && choice.lane != nullptr && NeedsFreeSlot(*choice.lane)) {
      subscription->awaits_free_slot = choice.lane->id;
      revisit_ = true;
      choice = {};
    }
    if (choice.lane == nullptr) {
      // The next have no more free slots than this one: only limits of types and of suspects set them apart.
      const bool takes_suspects = context_.state.LeasesOf(number).suspects == 0 && !sessions_->MayBeDown(*session);
      if (session->type_credits.empty() && takes_suspects) return false;
      continue;
    }
    revisit_ = true;
    const uint32_t group_turn = choice.lower_turn ? kSharedChunk : ResumeTurn(&choice.lane);
    const Turn turn = BeginTurn(*session, choice);
    Lane* lane = turn.lane;
    const LaneClass& lane_class = *lane->ready->owner;
    const uint32_t running = context_.state.LeasesOf(number).count;
    if (IsolationOf(lane_class.type) == Isolation::kAlone) {
      if (running > 0) {
        reservations_.Reserve(number, lane_class.queue, lane_class.type);
        continue;
      }
      reservations_.Release(reservations_.HolderOf(lane_class.queue, lane_class.type));
    }
    const Deliverer::Head head{lane_class.type, static_cast<uint8_t>(kUrgencies - 1 - lane_class.urgency),
                               lane->ready_since,
                               turn.overtaken == nullptr ? NextOldestSince(*session, *choice.share, *lane) : kNever};
    uint64_t count = std::min<uint64_t>(session->credit, std::min(kChunk, turn.max_tasks));
    if (tier == 0) count = std::min<uint64_t>(count, session->concurrency - running);
    // Few tasks are shared among those who could take them: the free, or, when there are none, those who prefetch.
    const uint64_t sharers = tier == 0 ? subscription->free_takers : subscription->takers.size();
    const uint64_t waiting = lane->fresh_count + lane->timed_due();
    count = std::min(count, std::max<uint64_t>(1, waiting / sharers));
    if (lane->queue->shared) count = std::min<uint64_t>(count, group_turn);
    if (IsSuspect(head.type)) count = 1;
    auto limited = session->type_credits.end();
    if (!session->type_credits.empty()) {
      limited = session->type_credits.find(ToAbsl(context_.state.TypeName(head.type)));
      if (limited != session->type_credits.end()) count = std::min(count, limited->second);
    }
    count = std::min<uint64_t>(count, context_.options.max_tasks_per_worker - running);
    const uint32_t given = DeliverWithinBudget(lane, head, session, static_cast<uint32_t>(count));
    EndTurn(choice, turn, given);
    if (!choice.lower_turn && lane->queue->shared && given > 0 && given < group_turn) {
      cut_turn_ = {lane->id, group_turn - given};
    }
    session->credit -= given;
    if (limited != session->type_credits.end()) limited->second -= given;
    Refresh(lane);
    SessionChanged(session);
    return true;
  }
  return false;
}

void Dispatcher::Settle(const Lease& lease) {
  if (lease.metered) {
    meters_.GiveBack(Meters::PlaceOf(context_.state, lease), Meters::CostOf(context_.state, lease), &lease);
  }
  const Span used = lease.started ? std::max<Span>(context_.now.wall - lease.start_time, 1) : 0;
  if (lease.charged > 0) ready_.Settle(lease.queue, lease.group, lease.charged, used);
  if (lease.share_charge.share != 0) ready_.SettleShare(lease.share_charge, used, context_.now.wall);
}

// --- views ---

Subscription::Workers& Dispatcher::CountWorkers(Subscription* subscription) const {
  Subscription::Workers& workers = subscription->workers;
  if (workers.version == version_) return workers;
  workers = {};
  workers.version = version_;
  for (const auto& [number, session] : subscription->sessions) {
    if (!session->connected()) continue;
    ++workers.connected;
    if (session->draining) {
      ++workers.draining;
      continue;
    }
    const LeaseList& leases = context_.state.LeasesOf(number);
    workers.slots += session->concurrency;
    for (const HandledType& type : session->types) {
      if (type.max_concurrency == 0 || type.max_concurrency >= session->concurrency) continue;
      workers.closed[type.type] += session->concurrency - type.max_concurrency;
    }
    workers.free += session->concurrency - std::min(session->concurrency, leases.count);
    workers.started += std::min(leases.started, session->concurrency);
    workers.prefetched += leases.count - std::min(leases.count, session->concurrency);
  }
  return workers;
}

Subscription::Backlog Dispatcher::CountBacklog(Subscription* subscription) const {
  std::optional<Subscription::Backlog>& cached = CountWorkers(subscription).backlog;
  if (cached) return *cached;
  Subscription::Backlog backlog;
  for (const std::string& name : subscription->queues) {
    const QueueState* queue = context_.state.FindQueue(name);
    if (queue == nullptr || queue->counters.available == 0) continue;
    backlog.tasks += queue->counters.available;
    ++backlog.queues;
  }
  return cached.emplace(backlog);
}

std::vector<const Session*> Dispatcher::WorkersFor::ListSessions() const {
  std::vector<const Session*> all;
  for (const Subscription* subscription : subscriptions) {
    for (const auto& [number, session] : subscription->sessions) all.push_back(session);
  }
  std::sort(all.begin(), all.end(), [](const Session* a, const Session* b) { return a->number < b->number; });
  return all;
}

Dispatcher::WorkersFor Dispatcher::FindWorkers(const QueueState& queue, TypeId type) const {
  WorkersFor found;
  for (Subscription* subscription : ready_.FindFitting(queue, type)) {
    const Subscription::Workers& workers = CountWorkers(subscription);
    if (workers.connected == 0) continue;
    found.fitting.connected += workers.connected;
    found.fitting.draining += workers.draining;
    const auto closed = workers.closed.find(ToAbsl(context_.state.TypeName(type)));
    const uint32_t slots = workers.slots - (closed == workers.closed.end() ? 0 : closed->second);
    found.fitting.slots += slots;
    found.fitting.free += std::min(workers.free, slots);
    found.fitting.started += workers.started;
    found.fitting.prefetched += workers.prefetched;
    found.subscriptions.push_back(subscription);
  }
  if (found.fitting.connected > 0) return found;
  for (const auto& [key, subscription] : ready_.SubscribersOf(queue)) {
    const Fit fit = FitOf(context_.state, *subscription, queue, type);
    if (fit == Fit::kRetiring) found.retiring += CountWorkers(subscription).connected;
    if (fit != Fit::kLabelsMissing) continue;
    const Subscription::Workers& workers = CountWorkers(subscription);
    if (workers.connected == 0) continue;
    std::vector<std::string> missing;
    for (std::string_view label : SplitLabels(context_.state.TypeLabels(type))) {
      if (label.starts_with(releases::kLabelPrefix)) continue;
      // The reserved label comes last, and is reported only if no other is missing.
      if (label == flows::kStepsLabel && !missing.empty()) break;
      if (!subscription->labels.contains(ToAbsl(label))) missing.emplace_back(label);
    }
    if (found.without_labels == 0 || missing.size() < found.missing.size()) found.missing = std::move(missing);
    found.without_labels += workers.connected;
  }
  return found;
}

Time Dispatcher::OldestSince(QueueState* queue) {
  for (int looked = 0;; ++looked) {
    std::pair<Time, LaneId> oldest = ready_.Oldest(queue->id);
    const LaneOrder::Lanes& held_back = held_back_.Of(queue->id);
    if (!held_back.empty()) oldest = std::min(oldest, *held_back.begin());
    if (oldest.first == kNever || looked == kFrontsLooked) return oldest.first;
    // Tasks that were cancelled or changed may leave a run in front of which nothing waits any more: that shows only
    // once its block is looked at. Done for the lane that counts, and once for each front.
    Lane* lane = context_.state.FindLane(oldest.second);
    if (lane->fresh_count == 0 || !lane->runs.has_front()) return oldest.first;
    const FreshRun& front = lane->runs.front();
    if (front.since != oldest.first || front == queue->front_seen) return oldest.first;
    (void)deliverer_.FirstOf(lane);
    if (lane->runs.has_front()) queue->front_seen = lane->runs.front();
    Refresh(lane);
  }
}

std::vector<ReleaseView> Dispatcher::DescribeReleases(const QueueState& queue) const {
  constexpr size_t kReleasesShown = 100;
  std::vector<ReleaseView> views;
  if (queue.pinned.empty()) return views;
  absl::flat_hash_map<std::string, uint32_t> workers;
  for (const auto& [key, subscription] : ready_.SubscribersOf(queue)) {
    workers[subscription->release] += CountWorkers(subscription).connected;
  }
  for (const auto& [release, tasks] : queue.pinned) views.push_back({release, tasks, workers[release]});
  std::stable_partition(views.begin(), views.end(), [](const ReleaseView& view) { return view.workers == 0; });
  views.resize(std::min(views.size(), kReleasesShown));
  return views;
}

void Dispatcher::Describe(QueueState* of, QueueView* view) {
  const QueueState& queue = *of;
  view->oldest_available = OldestSince(of);
  view->suspects = context_.state.RunningSuspects(queue.id) + ready_.Suspects(queue.id);
  std::vector<TypeId> waiting_types = ready_.ReadyTypes(queue.id);
  for (const auto& [type, lanes] : held_back_.TypesOf(queue.id)) waiting_types.push_back(type);
  std::sort(waiting_types.begin(), waiting_types.end());
  waiting_types.erase(std::unique(waiting_types.begin(), waiting_types.end()), waiting_types.end());
  cooldowns_.Describe(queue, waiting_types, view);
  view->releases = DescribeReleases(queue);
  for (TypeId type : waiting_types) {
    if (view->unhandled_types.size() == kUnhandledShown) break;
    if (context_.state.IsGraph(type)) continue;
    const WorkersFor workers = FindWorkers(queue, type);
    if (workers.fitting.connected > 0) continue;
    std::string text(context_.state.TypeName(type));
    const std::string_view release = releases::ReleaseOf(context_.state.TypeLabels(type));
    if (!workers.missing.empty() && workers.missing.front() == flows::kStepsLabel) {
      text += " (no worker supports durable steps)";
    } else if (!workers.missing.empty()) {
      text += fmt::format(" (no worker {}has {})", release.empty() ? "" : fmt::format("of release {} ", release),
                          fmt::join(workers.missing, ", "));
    } else if (!release.empty()) {
      text += fmt::format(" (no worker has release {})", release);
    } else if (workers.retiring > 0) {
      text += " (its workers are retiring)";
    }
    // Several sets of labels of one type may lack the same.
    const auto& known = view->unhandled_types;
    if (std::find(known.begin(), known.end(), text) == known.end()) view->unhandled_types.push_back(std::move(text));
  }
}

}  // namespace penstock::broker
