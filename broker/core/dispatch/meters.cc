#include "broker/core/dispatch/meters.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "broker/core/dispatch/ready_index.h"
#include "common/name_hash.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Of those who wait for a meter, so many look again at a time: several, so that priorities and groups are chosen
// among, and few, because most find it closed again.
constexpr size_t kUnparked = 16;

// Of those who wait for a meter, to see who shares it.
constexpr uint32_t kWaitersLooked = 16;

// Limits the time that the core spends on counting throttled tasks.
constexpr int kThrottledLanesCounted = 20'000;

// Of meters that belong to no throttle.
const ThrottleRule kLeftAlone;

}  // namespace

Meters::Meters(CoreContext& context, Lifecycle& lifecycle, const ThrottleRules& rules)
    : context_(context),
      lifecycle_(lifecycle),
      rules_(rules),
      circuits_(context, lifecycle, rules, [this](const MeterKey& key) {
        if (Meter* meter = Find(key)) NoteOpening(key, *meter);
      }) {}

Meters::Meter& Meters::At(const MeterKey& key) {
  if (key == last_key_ && last_meter_ != nullptr) return *last_meter_;
  std::unique_ptr<Meter>& meter = meters_[key];
  if (meter == nullptr) {
    meter = std::make_unique<Meter>();
    meter->load = &loads_[key.throttle];
  }
  last_key_ = key;
  return *(last_meter_ = meter.get());
}

Meters::Meter* Meters::Find(const MeterKey& key) {
  if (std::exchange(last_key_, key) == key) return last_meter_;
  const auto found = meters_.find(key);
  return last_meter_ = found == meters_.end() ? nullptr : found->second.get();
}

void Meters::DropIfIdle(const MeterKey& key) {
  Meter* const meter = Find(key);
  if (meter == nullptr || meter->running > 0 || !meter->waiting.empty() || !meter->claimant.empty()) return;
  SetWake(key, *meter, kNever);
  opening_.erase(key);
  meters_.erase(key);
  last_meter_ = nullptr;
}

void Meters::SetWake(const MeterKey& key, Meter& meter, Time wake) {
  if (meter.wake == wake) return;
  if (meter.wake != kNever) wakes_.erase({meter.wake, key});
  if (wake != kNever) wakes_.insert({wake, key});
  meter.wake = wake;
}

void Meters::NoteOpening(const MeterKey& key, Meter& meter) {
  if (!meter.waiting.empty()) opening_.insert(key);
}

// --- judging ---

bool Meters::Counted(const TaskPlace& place) const {
  if (rules_.empty()) return false;
  const auto rules = rules_.Of(place.queue, place.type);
  return std::any_of(rules.begin(), rules.end(), [&](const ThrottleRule* rule) { return rule->Covers(place); });
}

bool Meters::CountsParts(QueueId queue, TypeId type) const {
  if (rules_.empty()) return false;
  const auto rules = rules_.Of(queue, type);
  return std::any_of(rules.begin(), rules.end(), [](const ThrottleRule* rule) { return rule->of_parts(); });
}

void Meters::ForEachCounting(const TaskPlace& place, Visit visit) {
  if (rules_.empty()) return;
  for (const ThrottleRule* rule : rules_.Of(place.queue, place.type)) {
    MeterKey key;
    if (rule->KeyOf(place, &key) && !visit(*rule, key)) return;
  }
}

bool Meters::ForEachLeftAlone(const TaskPlace& place, Visit visit) {
  bool more = true;
  const auto visit_alone = [&](const MeterKey& key) { more = more && visit(kLeftAlone, key); };
  if (!paused_.empty() && !context_.state.FindQueue(place.queue)->pauses.empty()) {
    visit_alone(PauseKey(place.queue, CoolScope::kType, NameHash(context_.state.TypeName(place.type))));
    if (place.group != 0) visit_alone(PauseKey(place.queue, CoolScope::kGroup, place.group));
    if (place.key != 0) visit_alone(PauseKey(place.queue, CoolScope::kKey, place.key));
  }
  if (cooled_until_ > context_.now.wall) {
    for (CoolScope scope : {CoolScope::kQueue, CoolScope::kType, CoolScope::kGroup, CoolScope::kKey}) {
      if (const auto key = CoolKey(scope, place)) visit_alone(*key);
      if (scope == CoolScope::kQueue) continue;
      if (const auto key = QueueCoolKey(scope, place)) visit_alone(*key);
    }
  }
  return more;
}

void Meters::ForEach(const TaskPlace& place, Visit visit) {
  if (ForEachLeftAlone(place, visit)) ForEachCounting(place, visit);
}

Time Meters::LeftAloneUntil(const TaskPlace& place) {
  Time until = 0;
  if (left_alone_until_ <= context_.now.wall) return until;
  ForEachLeftAlone(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    const MeterVerdict verdict = Judge(rule, key, 1);
    if (!verdict.open()) until = std::max(until, verdict.opens == 0 ? kNever : verdict.opens);
    return true;
  });
  return until;
}

MeterVerdict Meters::Judge(const ThrottleRule& rule, const MeterKey& key, uint64_t cost) {
  MeterVerdict verdict;
  verdict.key = key;
  verdict.whole_class = key.throttle == kCooledQueue || key.throttle == kCooledType ||
                        key.throttle == kCooledQueueType || key.throttle == kPausedType ||
                        (key.throttle.value() >= kThrottleIdsBegin && !rule.is_apart());
  if (rule.circuit_breaker && BlockedByCircuit(&verdict)) return verdict;
  const Time now = context_.now.wall;
  const Meter* meter = Find(key);
  if (cost == 0) cost = meter == nullptr ? 1 : std::max(meter->need, meter->claimed);
  const MeterTimes& times = context_.state.TimesOf(key);
  if (const Time until = verdict.paused() ? PausedUntil(key) : times.cooled_until; until > now) {
    verdict.state = MeterState::kCooled;
    verdict.opens = until == kNever ? 0 : until;
  } else if (rule.max_running > 0 && meter != nullptr && meter->running > 0 &&
             meter->running + cost > rule.max_running) {
    verdict.state = MeterState::kFull;
  } else if (rule.bucket.interval > 0) {
    const Time available = rule.AvailableAt(times, cost);
    if (available > now) {
      verdict.state = MeterState::kRate;
      verdict.opens = available;
    }
  }
  return verdict;
}

bool Meters::BlockedByCircuit(MeterVerdict* verdict) const {
  const breaker::Circuit* circuit = circuits_.Find(verdict->key);
  if (circuit == nullptr || circuit->closed()) return false;
  const bool open = circuit->StateAt(context_.now.wall) == breaker::CircuitState::kOpen;
  if (!open && circuit->FreeProbes() > 0) return false;
  verdict->state = open ? MeterState::kCooled : MeterState::kFull;
  verdict->opens = open ? circuit->open_until : 0;
  verdict->by_circuit = true;
  return true;
}

bool Meters::HasOpenCircuit(const TaskPlace& place) {
  bool open = false;
  ForEachCounting(place, [&](const ThrottleRule&, const MeterKey& key) {
    const breaker::Circuit* circuit = circuits_.Find(key);
    open = circuit != nullptr && !circuit->closed();
    return !open;
  });
  return open;
}

MeterVerdict Meters::JudgeByKey(const MeterKey& key) {
  const ThrottleRule* rule = rules_.Find(key.throttle);
  return JudgeLane(rule == nullptr ? kLeftAlone : *rule, key, nullptr, LaneId());
}

MeterVerdict Meters::Check(const TaskPlace& place, const TaskCost* cost) {
  MeterVerdict closed;
  ForEach(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    const bool skips = rule.SkipsRun(context_.state, place);
    closed = skips ? JudgeWithoutRate(rule, key) : JudgeLane(rule, key, cost, place.lane);
    return closed.open();
  });
  return closed;
}

std::vector<MeterVerdict> Meters::CheckAll(const TaskPlace& place, const TaskCost& cost) {
  std::vector<MeterVerdict> closed;
  ForEach(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    if (rule.SkipsRun(context_.state, place)) {
      if (const MeterVerdict circuit = JudgeWithoutRate(rule, key); !circuit.open()) closed.push_back(circuit);
      return true;
    }
    MeterVerdict verdict = JudgeLane(rule, key, nullptr, place.lane);
    const MeterVerdict own = JudgeLane(rule, key, &cost, place.lane);
    const bool passes = verdict.by_claim && own.open() && PassesClaims(rule, cost);
    if (verdict.open() || passes || (!rule.unit.empty() && own.opens > verdict.opens)) verdict = own;
    if (!verdict.open()) closed.push_back(verdict);
    return true;
  });
  return closed;
}

std::vector<TaskId> Meters::RunningOf(const MeterKey& key, size_t max) {
  std::vector<TaskId> tasks;
  const ThrottleRule* rule = rules_.Find(key.throttle);
  if (rule == nullptr) return tasks;
  context_.state.ForEachLease([&](const Lease& lease) {
    if (tasks.size() == max || !lease.metered) return;
    const auto rules = rules_.Of(lease.queue, lease.type);
    if (std::find(rules.begin(), rules.end(), rule) == rules.end()) return;
    MeterKey counted_by;
    if (rule->KeyOf(PlaceOf(context_.state, lease), &counted_by) && counted_by == key) tasks.push_back(lease.task);
  });
  return tasks;
}

std::vector<Meters::Pace> Meters::PacesOf(const TaskPlace& place) {
  std::vector<Pace> paces;
  ForEachCounting(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    if (rule.max_running == 0 && rule.bucket.interval == 0) return true;
    const double cost = LoadOf(rule.id).average();
    Pace& pace = paces.emplace_back();
    pace.meter = key;
    if (rule.max_running > 0) pace.at_once = std::max(rule.max_running / cost, 1.0);
    pace.interval = static_cast<double>(rule.bucket.interval) * cost / 1'000 / rule.bucket.units;
    pace.of_parts = rule.is_apart();
    const Meter* meter = Find(key);
    if (meter == nullptr) return true;
    pace.running = static_cast<double>(meter->running) / cost;
    for (const Parked& waiter : meter->waiting) {
      const Lane* lane = context_.state.FindLane(waiter.lane);
      if (lane == nullptr && !waiter.lane.empty()) continue;  // it is gone
      if ((lane == nullptr ? waiter.queue : lane->key.queue) != place.queue) pace.shared = true;
      if (++pace.waiters == kWaitersLooked) break;
    }
    return true;
  });
  return paces;
}

std::vector<Meters::Capacity> Meters::CapacitiesOf(const TaskPlace& place, Span lookahead) {
  std::vector<Capacity> capacities;
  const Time horizon = context_.now.wall + lookahead;
  ForEachCounting(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    Capacity& capacity = capacities.emplace_back(Capacity{key, 0});
    const MeterVerdict verdict = Judge(rule, key, 0);
    if (!verdict.open() && (verdict.state != MeterState::kRate || verdict.opens > horizon)) return true;
    int64_t units = UINT32_MAX;
    if (rule.max_running > 0) {
      const Meter* meter = Find(key);
      units = int64_t{rule.max_running} - (meter == nullptr ? 0 : static_cast<int64_t>(meter->running));
    }
    if (rule.bucket.interval > 0) units = std::min(units, rule.Available(context_.state.TimesOf(key), horizon));
    const double cost = LoadOf(rule.id).average();
    capacity.tasks = static_cast<uint64_t>(std::max(static_cast<double>(units) / cost, 1.0));
    if (const breaker::Circuit* circuit = circuits_.Find(key); circuit != nullptr && !circuit->closed()) {
      capacity.tasks = std::min<uint64_t>(capacity.tasks, circuit->FreeProbes());
    }
    return true;
  });
  return capacities;
}

bool Meters::Fits(const TaskPlace& place, const TaskCost& cost) {
  const MeterVerdict verdict = Check(place, &cost);
  if (verdict.open()) return true;
  if (const ThrottleRule* rule = rules_.Find(verdict.key.throttle); rule != nullptr && !rule->unit.empty()) {
    ClaimOrWait(place, cost, verdict);
  } else if (cost.plain > 1) {
    At(verdict.key).need = cost.plain;
  }
  return false;
}

// --- waiting ---

void Meters::Wait(const MeterVerdict& closed, const Parked& waiter) {
  Meter& meter = At(closed.key);
  if (meter.waiting.empty()) ++meter.load->waiting;
  meter.waiting.insert(waiter);
  SetWake(closed.key, meter, closed.opens == 0 ? kNever : closed.opens);
  if (meter.claimant.empty()) return;
  if (!closed.admits_claimant) {
    meter.claimant_parked = true;
  } else if (meter.claimant_parked) {
    NoteOpening(closed.key, meter);  // the claimant's wake has just been replaced
  }
}

void Meters::Wake() {
  if (circuits_.next_expiry() <= context_.now.wall) circuits_.Expire();
  while (!wakes_.empty() && wakes_.begin()->first <= context_.now.wall) {
    const MeterKey key = wakes_.begin()->second;
    Meter& meter = At(key);
    SetWake(key, meter, kNever);
    NoteOpening(key, meter);
  }
}

bool Meters::Unpark(absl::FunctionRef<void(const Parked&)> visit) {
  size_t unparked = 0;
  while (!released_.empty() && unparked < kUnparked) {
    const Parked waiter = released_.back();
    released_.pop_back();
    visit(waiter);
    ++unparked;
  }
  // Those that are closed again after all stay as they are: whoever closed them will open them.
  const std::vector<MeterKey> opening(opening_.begin(), opening_.end());
  for (const MeterKey& key : opening) {
    Meter& meter = At(key);
    meter.yielding = false;
    if (meter.claimant_parked && UnparkClaimant(key, meter, visit)) {
      ++unparked;
      continue;
    }
    if (const MeterVerdict verdict = JudgeByKey(key); !verdict.open()) {
      opening_.erase(key);
      SetWake(key, meter, verdict.opens == 0 ? kNever : verdict.opens);
      DropIfIdle(key);
      continue;
    }
    meter.need = 1;
    // Waiters take turns to probe a circuit, or urgent tasks that always fail would keep it open. One whose probe has
    // succeeded keeps its turn.
    const breaker::Circuit* circuit = circuits_.Find(key);
    const bool probing = circuit != nullptr && !circuit->closed();
    const bool keeps_turn = probing && circuit->successes > 0;
    for (size_t i = 0; i < (probing ? 1 : kUnparked) && !meter.waiting.empty(); ++i) {
      auto next = keeps_turn ? meter.waiting.lower_bound(meter.turn) : meter.waiting.upper_bound(meter.turn);
      if (next == meter.waiting.end()) next = meter.waiting.begin();
      const Parked waiter = *next;
      meter.waiting.erase(next);
      meter.turn = waiter;
      if (meter.waiting.empty()) --meter.load->waiting;
      visit(waiter);
      ++unparked;
    }
    if (!meter.waiting.empty()) continue;
    opening_.erase(key);
    DropIfIdle(key);
  }
  return unparked > 0;
}

// --- counting ---

TaskPlace Meters::PlaceOf(CoreState& state, const Lease& lease) {
  TaskPlace place{lease.queue, state.BaseType(lease.type), 0, 0};
  if (lease.fifo) {
    place.key = lease.lane_name;
    const Lane* lane = state.FindLane(lease.lane());
    if (lane != nullptr) place.group = lane->group;
  } else {
    place.group = lease.lane_name;
  }
  return place;
}

TaskCost Meters::CostOf(const CoreState& state, const Lease& lease) {
  const costs::RunCosts* run = state.FindRunCosts(lease.task);
  return run == nullptr ? TaskCost{lease.cost} : TaskCost{lease.cost, run->declared};
}

TaskPlace Meters::PlaceOf(CoreState& state, QueueId queue, const QueuePart& part) {
  const uint64_t name = NameHash(part.name);
  return {queue, part.scope == CoolScope::kType ? state.FindBaseType(part.name) : TypeId(), name, name};
}

bool Meters::Take(const TaskPlace& place, const TaskCost& task, const Lease* lease) {
  bool counted = false;
  const Time now = context_.now.wall;
  ForEachCounting(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    const bool skips = rule.SkipsRun(context_.state, place);
    const uint64_t cost = skips ? 0 : lease == nullptr ? rule.AmountOf(task) : AmountOf(rule, task);
    Load& load = loads_[rule.id];
    ++load.taken;
    load.cost += cost;
    if (rule.circuit_breaker && lease != nullptr) {
      circuits_.AddLease(key, *lease);
      counted = true;
    }
    if (rule.max_running > 0 && lease != nullptr) {
      Meter& meter = At(key);
      meter.running += cost;
      meter.load->running += cost;
      counted = true;
    }
    if (rule.bucket.interval > 0) {
      if (!rule.unit.empty()) ledger_.NoteRefill(key);
      if (lease != nullptr && (rule.per == ThrottlePer::kGroup || rule.per == ThrottlePer::kKey)) {
        last_started_.Set({rule.id.value(), key.scope}, lease->task);
      }
      MeterTimes times = context_.state.TimesOf(key);
      if (times == MeterTimes()) context_.state.PruneTimes(now);
      rule.Take(now, cost, &times);
      context_.state.SetTimes(key, std::move(times));
    }
    return true;
  });
  if (has_units()) FinishClaim(place.lane);
  return counted;
}

void Meters::GiveBack(const TaskPlace& place, const TaskCost& cost, const Lease* lease) {
  if (lease != nullptr) ledger_.EndLease(*lease);
  ForEachCounting(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    if (rule.circuit_breaker && lease != nullptr) circuits_.RemoveLease(key, lease->task);
    if (rule.max_running == 0) return true;
    Meter* meter = Find(key);
    if (meter == nullptr) return true;
    const uint64_t less = std::min(rule.AmountOf(cost), meter->running);
    meter->running -= less;
    meter->load->running -= less;
    NoteOpening(key, *meter);
    DropIfIdle(key);
    return true;
  });
}

void Meters::CountStuck(const stuck::Hold& hold, ThrottleId only) {
  ForEachCounting(hold.place, [&](const ThrottleRule& rule, const MeterKey& key) {
    if (rule.max_running == 0 || (!only.empty() && rule.id != only)) return true;
    Meter& meter = At(key);
    const uint64_t amount = rule.AmountOf({hold.cost, hold.named_costs});
    meter.running += amount;
    meter.load->running += amount;
    return true;
  });
}

const stuck::Hold* Meters::FindStuck(const MeterKey& key) {
  for (const auto& [task, hold] : lifecycle_.stuck_table().all()) {
    bool counted = false;
    ForEachCounting(hold.place, [&](const ThrottleRule&, const MeterKey& other) {
      counted = other == key;
      return !counted;
    });
    if (counted) return &hold;
  }
  return nullptr;
}

breaker::RetryTerms Meters::CountOutcome(const Lease& lease, const ErrorText* error) {
  breaker::RetryTerms all;
  if (error == nullptr && circuits_.empty()) return all;
  ForEachCounting(PlaceOf(context_.state, lease), [&](const ThrottleRule& rule, const MeterKey& key) {
    if (!rule.circuit_breaker) return true;
    const breaker::RetryTerms one = circuits_.Count(rule, key, lease, error);
    all = {all.refund || one.refund, std::max(all.not_before, one.not_before)};
    return true;
  });
  return all;
}

void Meters::Cool(const MeterKey& key, Time until) {
  MeterTimes times = context_.state.TimesOf(key);
  if (times.cooled_until >= until) return;
  if (times == MeterTimes()) context_.state.PruneTimes(context_.now.wall);
  times.cooled_until = until;
  context_.state.SetTimes(key, times);
  cooled_until_ = std::max(cooled_until_, until);
  left_alone_until_ = std::max(left_alone_until_, until);
}

void Meters::Pause(const MeterKey& key, Time until) {
  paused_[key] = until;
  left_alone_until_ = kNever;
  if (Meter* meter = Find(key)) NoteOpening(key, *meter);
}

void Meters::Resume(const MeterKey& key) {
  if (paused_.erase(key) > 0 && paused_.empty()) left_alone_until_ = cooled_until_;
  MeterTimes times = context_.state.TimesOf(key);
  if (std::exchange(times.cooled_until, 0) != 0) context_.state.SetTimes(key, times);
  if (Meter* meter = Find(key)) NoteOpening(key, *meter);
}

Time Meters::CooledUntil(const MeterKey& key) const {
  const Time until = context_.state.TimesOf(key).cooled_until;
  return until > context_.now.wall ? until : 0;
}

Time Meters::PausedUntil(const MeterKey& key) const {
  const auto found = paused_.find(key);
  return found == paused_.end() ? 0 : found->second;
}

std::optional<MeterKey> Meters::CoolKey(CoolScope scope, const TaskPlace& place) {
  MeterKey key;
  switch (scope) {
    case CoolScope::kNone:
      break;
    case CoolScope::kQueue:
      key = {kCooledQueue, place.queue.value()};
      break;
    case CoolScope::kType:
      key = {kCooledType, place.type.value()};
      break;
    case CoolScope::kGroup:
      key = {kCooledGroup, place.group};
      break;
    case CoolScope::kKey:
      key = {kCooledKey, place.key};
      break;
  }
  return key.scope == 0 ? std::nullopt : std::optional(key);
}

std::optional<MeterKey> Meters::QueueCoolKey(CoolScope scope, const TaskPlace& place) {
  const std::optional<MeterKey> shared = CoolKey(scope, place);
  if (!shared || scope == CoolScope::kQueue) return shared;
  const ThrottleId what = scope == CoolScope::kType    ? kCooledQueueType
                          : scope == CoolScope::kGroup ? kCooledQueueGroup
                                                       : kCooledQueueKey;
  return MeterKey{what, PauseKey(place.queue, scope, shared->scope).scope};
}

Time Meters::CooledUntil(CoolScope scope, const TaskPlace& place) const {
  const std::optional<MeterKey> shared = CoolKey(scope, place);
  return shared ? std::max(CooledUntil(*shared), CooledUntil(*QueueCoolKey(scope, place))) : 0;
}

MeterKey Meters::PauseKey(QueueId queue, CoolScope scope, uint64_t name) {
  const ThrottleId what = scope == CoolScope::kType    ? kPausedType
                          : scope == CoolScope::kGroup ? kPausedGroup
                                                       : kPausedKey;
  // Of equal names in two queues the numbers differ: the factor is odd.
  return {what, name + queue.value() * 0x9E3779B97F4A7C15};
}

void Meters::Recount(ThrottleId throttle, bool new_rate) {
  EndClaimsOn(throttle);
  const MeterKey first{throttle, 0};
  const MeterKey past{ThrottleId(throttle.value() + 1), 0};
  for (auto it = meters_.lower_bound(first); it != meters_.end() && it->first < past;) {
    Meter& meter = *it->second;
    released_.insert(released_.end(), meter.waiting.begin(), meter.waiting.end());
    SetWake(it->first, meter, kNever);
    opening_.erase(it->first);
    it = meters_.erase(it);
  }
  if (last_key_.throttle == throttle) last_meter_ = nullptr;
  loads_.erase(throttle);
  const ThrottleRule* rule = rules_.Find(throttle);
  if (new_rate) {
    std::vector<MeterKey> keys;
    const auto& times = context_.state.meter_times();
    for (auto it = times.lower_bound(first); it != times.end() && it->first < past; ++it) keys.push_back(it->first);
    for (const MeterKey& key : keys) {
      MeterTimes kept;
      if (rule != nullptr) kept = context_.state.TimesOf(key);
      kept.full = 0;
      context_.state.SetTimes(key, kept);
    }
  }
  circuits_.RemoveLeases(throttle);
  if (rule == nullptr || (rule->max_running == 0 && !rule->circuit_breaker)) return;
  for (const auto& [task, hold] : lifecycle_.stuck_table().all()) CountStuck(hold, throttle);
  context_.state.ForEachLease([&](const Lease& lease) {
    const auto rules = rules_.Of(lease.queue, lease.type);
    if (std::find(rules.begin(), rules.end(), rule) == rules.end()) return;
    MeterKey key;
    if (!rule->KeyOf(PlaceOf(context_.state, lease), &key)) return;
    Lease* counted = context_.state.FindLease(lease.task);
    lifecycle_.LoadDetails(counted);
    counted->metered = true;
    if (rule->circuit_breaker) circuits_.AddLease(key, lease);
    if (rule->max_running == 0) return;
    if (!rule->unit.empty() && context_.state.FindRunCosts(lease.task) == nullptr) {
      context_.state.SetRunCosts(counted, ledger_.CostsOf(lease));
    }
    const uint64_t amount = rule->AmountOf(CostOf(context_.state, lease));
    Meter& meter = At(key);
    meter.running += amount;
    meter.load->running += amount;
  });
}

void Meters::Restore() {
  for (const auto& [key, times] : context_.state.meter_times()) {
    cooled_until_ = std::max(cooled_until_, times.cooled_until);
  }
  left_alone_until_ = cooled_until_;
  for (ThrottleId id : rules_.ids()) Recount(id, false);
  ledger_.Restore();
}

// --- views ---

std::string Meters::CooledName(const MeterKey& key) {
  if (key.throttle == kCooledQueue) {
    const QueueState* queue = context_.state.FindQueue(QueueId(static_cast<uint32_t>(key.scope)));
    return queue == nullptr ? "its queue" : "queue " + queue->name;
  }
  if (key.throttle == kCooledType) {
    return fmt::format("type {}", context_.state.TypeName(TypeId(static_cast<uint32_t>(key.scope))));
  }
  if (key.throttle == kCooledQueueType) return "its type";
  return key.throttle == kCooledGroup || key.throttle == kCooledQueueGroup ? "its group" : "its key";
}

Time Meters::CooledUntil(ThrottlePer per, uint64_t scope) {
  if (cooled_until_ <= context_.now.wall) return 0;
  switch (per) {
    case ThrottlePer::kAll:
      return 0;
    case ThrottlePer::kQueue:
      return context_.state.TimesOf({kCooledQueue, scope}).cooled_until;
    case ThrottlePer::kType:
      return context_.state.TimesOf({kCooledType, scope}).cooled_until;
    case ThrottlePer::kGroup:
      return context_.state.TimesOf({kCooledGroup, scope}).cooled_until;
    case ThrottlePer::kKey:
      return context_.state.TimesOf({kCooledKey, scope}).cooled_until;
  }
  std::abort();
}

std::string Meters::ThrottleOf(const MeterVerdict& closed) const {
  const ThrottleRule* rule = rules_.Find(closed.key.throttle);
  return rule == nullptr ? std::string() : rule->name;
}

std::string Meters::Explain(const MeterVerdict& closed, const TaskCost& cost) {
  const ThrottleRule* rule = rules_.Find(closed.key.throttle);
  const std::string who = rule == nullptr ? CooledName(closed.key) : "throttle " + rule->name;
  const std::string opens = penstock::FormatDuration(ToDuration(std::max<Span>(closed.opens - context_.now.wall, 0)));
  if (closed.by_circuit) {
    return closed.state == MeterState::kCooled
               ? fmt::format("the circuit breaker of {} is open after repeated failures; the next probe is in {}", who,
                             opens)
               : fmt::format("the circuit breaker of {} is half-open and is waiting for its probes to finish", who);
  }
  if (rule != nullptr && !rule->unit.empty()) return ExplainUnits(*rule, closed, AmountOf(*rule, cost));
  switch (closed.state) {
    case MeterState::kFull: {
      const Meter* meter = Find(closed.key);
      return fmt::format("{} is at its concurrency limit: {} of {} running", who, meter == nullptr ? 0 : meter->running,
                         rule->max_running);
    }
    case MeterState::kRate:
      return fmt::format("{} is at its rate limit for another {}", who, opens);
    case MeterState::kCooled:
      return fmt::format("a handler requested a cooldown for {}, which ends in {}", who, opens);
    case MeterState::kOpen:
      break;
  }
  return "";
}

void Meters::Describe(ThrottleId throttle, size_t max_meters, ThrottleView* view) {
  const MeterKey first{throttle, 0};
  const MeterKey past{ThrottleId(throttle.value() + 1), 0};
  const ThrottleRule* rule = rules_.Find(throttle);
  if (rule == nullptr) return;
  // Both what is counted now and what has only a bucket that is not full.
  absl::btree_set<MeterKey> keys;
  for (auto it = meters_.lower_bound(first); it != meters_.end() && it->first < past && keys.size() <= max_meters;
       ++it) {
    keys.insert(it->first);
  }
  const Load load = LoadOf(throttle);
  view->running = load.running;
  view->waiting_meters = load.waiting;
  const auto& times = context_.state.meter_times();
  for (auto it = times.lower_bound(first); it != times.end() && it->first < past && keys.size() <= max_meters; ++it) {
    if (!it->second.is_idle(context_.now.wall)) keys.insert(it->first);
  }
  view->open_circuits = circuits_.TotalsOf(throttle).open;
  std::vector<MeterKey> listed = circuits_.List(throttle, max_meters + 1);
  for (const MeterKey& key : listed) keys.erase(key);
  listed.insert(listed.end(), keys.begin(), keys.end());
  for (const MeterKey& key : listed) {
    if (view->meters.size() == max_meters) {
      view->more_meters = true;
      break;
    }
    MeterView& meter_view = view->meters.emplace_back();
    meter_view.scope_number = key.scope;
    if (const Meter* meter = Find(key)) {
      meter_view.running = meter->running;
      meter_view.waiting = meter->waiting.size();
    }
    const MeterVerdict verdict = Judge(*rule, key, 0);
    meter_view.state = verdict.state;
    meter_view.opens = verdict.opens;
    if (const Time cooled = CooledUntil(rule->per, key.scope); cooled > context_.now.wall) {
      meter_view.state = MeterState::kCooled;
      meter_view.opens = verdict.by_circuit ? std::max(cooled, verdict.opens) : cooled;
    }
    if (rule->circuit_breaker) meter_view.circuit = breaker::CircuitState::kClosed;
    if (const breaker::Circuit* circuit = circuits_.Find(key)) {
      meter_view.scope = circuit->scope_name;
      meter_view.circuit = circuit->StateAt(context_.now.wall);
      meter_view.failures = circuit->window.failures();
    }
    if (rule->bucket.interval > 0) {
      meter_view.available = rule->Available(context_.state.TimesOf(key), context_.now.wall);
    }
    if (const TaskId* task = last_started_.Find({throttle.value(), key.scope});
        task != nullptr && meter_view.scope.empty()) {
      meter_view.sample = *task;
    }
    if (rule->per == ThrottlePer::kQueue) {
      const QueueState* queue = context_.state.FindQueue(QueueId(static_cast<uint32_t>(key.scope)));
      if (queue != nullptr) meter_view.scope = queue->name;
    } else if (rule->per == ThrottlePer::kType) {
      meter_view.scope = context_.state.TypeName(TypeId(static_cast<uint32_t>(key.scope)));
    }
  }
  if (max_meters > 0 && load.waiting > 0) CountThrottled(throttle, view);
}

void Meters::CountThrottled(ThrottleId throttle, ThrottleView* view) const {
  absl::flat_hash_map<uint64_t, MeterView*> listed;
  for (MeterView& meter : view->meters) listed[meter.scope_number] = &meter;
  const auto add = [&](uint64_t scope, const Lane& lane) {
    const uint64_t tasks = lane.fresh_count + lane.timed_due();
    view->throttled_tasks += tasks;
    if (const auto found = listed.find(scope); found != listed.end()) found->second->throttled_tasks += tasks;
  };
  int steps_left = kThrottledLanesCounted;
  const auto is_exhausted = [&] {
    view->more_throttled_tasks = steps_left-- == 0;
    return view->more_throttled_tasks;
  };
  std::map<Parked, uint64_t> scope_of_class;
  for (auto it = meters_.lower_bound({throttle, 0}); it != meters_.end() && it->first.throttle == throttle; ++it) {
    for (const Parked& waiter : it->second->waiting) {
      if (is_exhausted()) return;
      if (waiter.lane.empty()) {
        scope_of_class[waiter] = it->first.scope;
      } else if (const Lane* lane = context_.state.FindLane(waiter.lane)) {
        add(it->first.scope, *lane);
      }
    }
  }
  if (scope_of_class.empty()) return;
  for (const auto& [id, lane] : context_.state.lanes()) {
    if (is_exhausted()) return;
    if (!lane->is_ready()) continue;
    const LaneClass& of = *lane->ready->owner;
    const auto found = scope_of_class.find({LaneId(), of.queue, of.type, of.urgency});
    if (found != scope_of_class.end()) add(found->second, *lane);
  }
}

Meters::Load Meters::LoadOf(ThrottleId throttle) const {
  const auto found = loads_.find(throttle);
  return found == loads_.end() ? Load() : found->second;
}

std::vector<ThrottleLoad> Meters::Loads() const {
  std::vector<ThrottleLoad> loads;
  for (ThrottleId id : rules_.ids()) {
    const ThrottleRule& rule = *rules_.Find(id);
    const breaker::Circuits::Totals totals = circuits_.TotalsOf(id);
    loads.push_back({rule.name, LoadOf(id).waiting, rule.circuit_breaker.has_value(), totals.open, totals.opened,
                     rules_.QueuesOf(id)});
  }
  return loads;
}

uint64_t Meters::CooledWaiting() const {
  uint64_t waiting = 0;
  for (ThrottleId id :
       {kCooledQueue, kCooledType, kCooledGroup, kCooledKey, kCooledQueueType, kCooledQueueGroup, kCooledQueueKey})
    waiting += LoadOf(id).waiting;
  return waiting;
}

std::string Meters::DebugState() const {
  std::string out = circuits_.DebugState();
  for (const auto& [key, meter] : meters_) {
    if (meter->running == 0) continue;
    out += fmt::format("throttle {} scope={:016x} running={}\n", key.throttle.value(), key.scope, meter->running);
  }
  for (const auto& [key, until] : paused_) {
    out += fmt::format("paused {}/{:016x} until={}\n", key.throttle.value(), key.scope, until);
  }
  return out;
}

}  // namespace penstock::broker
