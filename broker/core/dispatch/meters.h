#ifndef PENSTOCK_BROKER_CORE_DISPATCH_METERS_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_METERS_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"
#include "broker/core/breaker/circuits.h"
#include "broker/core/cache/recent_map.h"
#include "broker/core/costs/ledger.h"
#include "broker/core/dispatch/throttle_rules.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/model/meter.h"
#include "broker/model/throttle.h"

namespace penstock::broker {

// Whether a meter lets a task start, and if not, why.
struct MeterVerdict {
  MeterKey key;
  MeterState state = MeterState::kOpen;
  Time opens = 0;  // when time alone opens it; 0: something has to end first

  // It keeps back everything of a queue and type, not some groups or keys.
  bool whole_class = true;
  // The cause is a circuit that is open (kCooled), or half-open with all its probes running (kFull).
  bool by_circuit = false;
  // Another lane has claimed the meter, and whether that lane may proceed.
  bool by_claim = false;
  bool admits_claimant = false;

  bool open() const { return state == MeterState::kOpen; }
  // By an operator, not by a throttle or a handler.
  bool paused() const { return key.throttle >= kPausedType && key.throttle <= kPausedKey; }
};

// Counts what runs and what has started, and says whether one more task may. A task starts only if every meter that
// counts it lets it. Who meets a closed meter waits for that one alone (Wait), out of everybody's way, so a task costs
// the same however much waits; when the meter may be open again, some of those who wait look once more (Unpark), by
// turns.
//
// What runs is counted from the leases, what has started is kept in CoreState::meter_times: a restart changes nothing.
// Counts are exact: they change in the step in which a task is lent or ends.
class Meters {
 public:
  Meters(CoreContext& context, Lifecycle& lifecycle, const ThrottleRules& rules);

  // False: nothing is throttled, so nothing needs to be asked.
  bool any() const { return !rules_.empty() || left_alone_until_ > context_.now.wall; }
  bool any_cooldown() const { return cooled_until_ > context_.now.wall; }
  // Whether a throttle is about a task. Such tasks are not handed out before a slot is free for them: what is admitted
  // runs at once. Without group and key: about all tasks of its queue and type.
  bool Counted(const TaskPlace& place) const;
  // Whether some tasks of a queue and type may be counted and others not.
  bool CountsParts(QueueId queue, TypeId type) const;

  // The first meter that keeps a task of this place and cost back. Null: the next task, whatever it costs; the cost
  // of a task that did not fit is waited for.
  MeterVerdict Check(const TaskPlace& place, const TaskCost* cost);
  // All of them: those that keep back the next task of its place, whichever that is, and those that have no room for
  // this one.
  std::vector<MeterVerdict> CheckAll(const TaskPlace& place, const TaskCost& cost);
  // Up to `max` running tasks that a throttle's meter counts.
  std::vector<TaskId> RunningOf(const MeterKey& key, size_t max);
  // How many tasks of a place a throttle lets run together, and how fast they may start, where they cost what tasks
  // under it cost lately. 0: as many, as fast as one likes.
  struct Pace {
    MeterKey meter;
    double at_once = 0;
    double interval = 0;    // microseconds from one start to the next
    double running = 0;     // tasks
    bool of_parts = false;  // of its queue and type it counts some groups or keys, or each apart
    uint32_t waiters = 0;   // classes and lanes that wait for it, up to a few
    bool shared = false;    // some of them are of other queues
  };
  // One for each throttle that limits the rate or concurrency of the place.
  std::vector<Pace> PacesOf(const TaskPlace& place);
  // How many more tasks of the throttle's average cost a meter admits.
  struct Capacity {
    MeterKey meter;
    uint64_t tasks = 0;
  };
  // One for each throttle that counts the place. Rate limits include the tokens that arrive within `lookahead`.
  std::vector<Capacity> CapacitiesOf(const TaskPlace& place, Span lookahead);
  // As Check; one that does not fit is remembered, so that smaller ones do not pass it for ever.
  bool Fits(const TaskPlace& place, const TaskCost& cost);
  // `waiter` is to look again when the meter may be open. REQUIRES: it is closed.
  void Wait(const MeterVerdict& closed, const Parked& waiter);

  // The task is lent. True: it is counted as running, so GiveBack is to be called at its end. `lease` is null for
  // a graph, which no worker runs: it is never a probe, is not counted as running, and assumes no average cost.
  bool Take(const TaskPlace& place, const TaskCost& cost, const Lease* lease = nullptr);
  void GiveBack(const TaskPlace& place, const TaskCost& cost, const Lease* lease = nullptr);
  // Counts a stuck handler in concurrency limits until GiveBack. `only`: the throttle, or empty for all.
  void CountStuck(const stuck::Hold& hold, ThrottleId only = {});
  // A stuck handler that the meter counts, or null.
  const stuck::Hold* FindStuck(const MeterKey& key);
  // Reports an outcome to the circuit breakers, before the lease ends. `error` is null for a success.
  breaker::RetryTerms CountOutcome(const Lease& lease, const ErrorText* error);
  // Whether a circuit of the place is open or half-open.
  bool HasOpenCircuit(const TaskPlace& place);
  breaker::Circuits& circuits() { return circuits_; }
  static TaskPlace PlaceOf(CoreState& state, const Lease& lease);
  static TaskCost CostOf(const CoreState& state, const Lease& lease);
  // Valid only for the scope of the part.
  static TaskPlace PlaceOf(CoreState& state, QueueId queue, const QueuePart& part);

  // --- throttles with a unit (broker/core/costs/README.md) ---
  bool has_units() const { return rules_.has_units(); }
  const ThrottleRules& rules() const { return rules_; }
  // What a task takes if it starts now. A missing named cost counts as the throttle's average.
  uint64_t AmountOf(const ThrottleRule& rule, const TaskCost& cost) const;
  void AddToAverage(const ThrottleRule& rule, uint64_t amount);
  void ForgetAverage(ThrottleId throttle);
  costs::Ledger& ledger() { return ledger_; }
  using UnitMeters = absl::InlinedVector<std::pair<const ThrottleRule*, MeterKey>, 4>;
  UnitMeters UnitMetersOf(const TaskPlace& place);
  // The throttle that rejects a task because it can never fit, or null. A started workflow is never rejected.
  const ThrottleRule* FindExceeded(const TaskPlace& place, const TaskCost& cost, const records::TaskRecord* record);
  void ChargeExcess(const ThrottleRule& rule, const MeterKey& key, uint64_t amount);
  // Takes the amount behind all earlier ones, and returns the moment from which it may be used.
  Time Reserve(const ThrottleRule& rule, const MeterKey& key, uint64_t amount);
  // When the rate admits the first of the tasks that wait for it. 0: none waits.
  Time TurnOfWaitingTasks(const ThrottleRule& rule, const MeterKey& key);
  // `refill`: the nanoseconds that the bucket gains.
  void Refund(const ThrottleRule& rule, const MeterKey& key, Time reserved_at, uint64_t unused, int64_t refill);
  // Bases the estimates of throttles that have not counted a task yet on a waiting one.
  void SeedAverageCost(const TaskPlace& place, absl::FunctionRef<std::optional<TaskId>()> sample);
  bool has_claims() const { return !claims_.empty(); }
  // Ends the claims that no worker uses. Precedes Wake.
  void ReviewClaims(absl::FunctionRef<bool(const QueueState&, TypeId)> has_worker);
  // Precedes Wait. Narrows the verdict to the ready lane if parking its class would stop the claimant.
  void NoteRefusal(const TaskPlace& place, MeterVerdict* closed);
  // The lane has been refreshed, and may have another first task.
  void RecheckClaim(const Lane& lane);
  void DropLane(LaneId lane) {
    if (!refusals_.empty()) refusals_.erase(lane);
    if (has_claims()) EndClaim(lane);
  }

  // --- cooldowns and pauses ---
  // Nothing of the meter is handed out before then.
  void Cool(const MeterKey& key, Time until);
  // The same by an operator, whatever was said before; kNever: until Resume.
  void Pause(const MeterKey& key, Time until);
  // It is neither cooled nor paused any more: who waits for it looks again.
  void Resume(const MeterKey& key);
  // 0: it is not.
  Time CooledUntil(const MeterKey& key) const;
  Time PausedUntil(const MeterKey& key) const;
  // When nothing of the place is cooled or paused any more; kNever: when an operator resumes it; 0: nothing is.
  Time LeftAloneUntil(const TaskPlace& place);
  // What is cooled of a place, in all queues. nullopt: it has no such thing.
  static std::optional<MeterKey> CoolKey(CoolScope scope, const TaskPlace& place);
  // The meter of a cooldown that applies only to the queue of the place.
  static std::optional<MeterKey> QueueCoolKey(CoolScope scope, const TaskPlace& place);
  // The later end of the two; 0: neither is cooled.
  Time CooledUntil(CoolScope scope, const TaskPlace& place) const;
  // What is paused of a queue: a type, group or key, by the NameHash of its name.
  static MeterKey PauseKey(QueueId queue, CoolScope scope, uint64_t name);

  // The throttle is new, changed or gone: what runs is counted anew for it, who waits for it looks again.
  // `new_rate`: its buckets are full.
  void Recount(ThrottleId throttle, bool new_rate);
  // After a recovery, all of them.
  void Restore();

  // Looks at what time has opened. Once a step, before Unpark.
  void Wake();
  // Up to a bounded number of those who wait for what may be open: each is out of its waiting. False: nobody.
  bool Unpark(absl::FunctionRef<void(const Parked&)> visit);
  // When a meter that somebody waits for opens by itself, or a circuit expires.
  Time next_wake() const {
    return std::min({wakes_.empty() ? kNever : wakes_.begin()->first, circuits_.next_expiry(),
                     has_claims() ? claim_reviews_.begin()->first : kNever});
  }

  // --- views ---
  // The throttle's name; empty: it belongs to none.
  std::string ThrottleOf(const MeterVerdict& closed) const;
  // Why a closed meter keeps a task back, for people.
  std::string Explain(const MeterVerdict& closed, const TaskCost& cost);
  void Describe(ThrottleId throttle, size_t max_meters, ThrottleView* view);
  // Of every throttle; and of cooling. They cost nothing but the throttles, however many meters there are.
  std::vector<ThrottleLoad> Loads() const;
  uint64_t CooledWaiting() const;
  // What runs and what is paused, meter by meter, as text: after a recovery it must be the same.
  std::string DebugState() const;

 private:
  // Of all meters of a throttle together.
  struct Load {
    uint64_t waiting = 0;  // meters that somebody waits for
    uint64_t running = 0;  // units
    uint64_t taken = 0;    // tasks that were lent since the broker started
    uint64_t cost = 0;     // of these

    double average() const {
      return taken == 0 ? 1 : std::max(static_cast<double>(cost) / static_cast<double>(taken), 1.0);
    }
  };
  struct Meter {
    Load* load = nullptr;  // of its throttle
    uint64_t running = 0;  // units
    uint64_t need = 1;     // what the next task costs at least
    Time wake = kNever;    // its place in wakes_
    absl::btree_set<Parked> waiting;
    Parked turn;  // whoever stands behind it is next
    LaneId claimant;
    uint64_t claimed = 0;
    Time claimed_at = 0;
    bool claimant_parked = false;  // it may be in `waiting`, itself or with its class
    bool recheck = false;          // `claimed` may be outdated
    bool yielding = false;         // closed until the next Unpark
  };
  struct Claim {
    struct Heir {
      TaskPlace place;
      Parked lane_class;
      MeterKey meter;  // that refused it
      uint32_t refusals = 0;
    };
    Parked lane_class;
    std::vector<MeterKey> meters;
    Time review = 0;
    Time available_since = 0;  // unless it is waiting
    bool waiting = true;       // for capacity, at or since the last review
    bool inherited = false;
    Heir heir;
  };
  using MeterMap = absl::btree_map<MeterKey, std::unique_ptr<Meter>>;

  MeterVerdict Judge(const ThrottleRule& rule, const MeterKey& key, uint64_t cost);
  MeterVerdict JudgeWithoutRate(const ThrottleRule& rule, const MeterKey& key);
  // As Judge, but respects claims. `cost` is as in Check.
  MeterVerdict JudgeLane(const ThrottleRule& rule, const MeterKey& key, const TaskCost* cost, LaneId lane) {
    if (rule.unit.empty()) return Judge(rule, key, cost == nullptr ? 0 : cost->plain);
    if (cost == nullptr) return JudgeWithClaim(rule, key, 0, lane);
    const uint64_t amount = std::max<uint64_t>(AmountOf(rule, *cost), 1);
    if (PassesClaims(rule, *cost) && !HasOverdueClaim(rule, key)) {
      if (const MeterVerdict verdict = Judge(rule, key, amount); verdict.open()) return verdict;
    }
    return JudgeWithClaim(rule, key, amount, lane);
  }
  // A wake that needs only a part of its estimate has had its turn already.
  bool PassesClaims(const ThrottleRule& rule, const TaskCost& cost) const {
    return !cost.spent.empty() && AmountOf(rule, cost) < AmountOf(rule, {cost.plain, cost.named});
  }
  MeterVerdict JudgeWithClaim(const ThrottleRule& rule, const MeterKey& key, uint64_t amount, LaneId lane);
  // The claim has lasted long enough to fill an empty bucket.
  bool HasOverdueClaim(const ThrottleRule& rule, const MeterKey& key);
  // A task does not fit. Afterwards, Check refuses its lane.
  void ClaimOrWait(const TaskPlace& place, const TaskCost& cost, const MeterVerdict& closed);
  Claim& AddToClaim(LaneId lane, const Parked& lane_class, const MeterKey& key, uint64_t amount);
  void Unclaim(const MeterKey& key);
  void EndClaim(LaneId lane);
  void EndClaimsOn(ThrottleId throttle);
  // A task of the lane has started.
  void FinishClaim(LaneId lane);
  // False: its amount is not available yet.
  bool UnparkClaimant(const MeterKey& key, Meter& meter, absl::FunctionRef<void(const Parked&)> visit);
  std::string ExplainUnits(const ThrottleRule& rule, const MeterVerdict& closed, uint64_t amount);
  // Sets `verdict` if its circuit lets no task start.
  bool BlockedByCircuit(MeterVerdict* verdict) const;
  using Visit = absl::FunctionRef<bool(const ThrottleRule& rule, const MeterKey& key)>;
  // Calls `visit` for each meter that counts the task, until it returns false.
  void ForEachCounting(const TaskPlace& place, Visit visit);
  // What was cooled or paused of the place, or may have been. False: `visit` wants no more.
  bool ForEachLeftAlone(const TaskPlace& place, Visit visit);
  // Those before the ones that count it.
  void ForEach(const TaskPlace& place, Visit visit);
  Meter& At(const MeterKey& key);
  Meter* Find(const MeterKey& key);
  Load LoadOf(ThrottleId throttle) const;
  // Adds the tasks that wait for the throttle to `view` and to the meters that it lists.
  void CountThrottled(ThrottleId throttle, ThrottleView* view) const;
  // Nothing is counted or waits any more.
  void DropIfIdle(const MeterKey& key);
  // It may be open.
  void NoteOpening(const MeterKey& key, Meter& meter);
  void SetWake(const MeterKey& key, Meter& meter, Time wake);
  MeterVerdict JudgeByKey(const MeterKey& key);
  // What is cooled, for people.
  std::string CooledName(const MeterKey& key);
  // Until when what a throttle's meter counts is cooled as a whole; 0: it is not.
  Time CooledUntil(ThrottlePer per, uint64_t scope);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  const ThrottleRules& rules_;
  MeterMap meters_;
  // The last lookup in meters_, because a task's start and end each repeat theirs.
  MeterKey last_key_;
  Meter* last_meter_ = nullptr;
  std::map<ThrottleId, Load> loads_;  // meters know their places
  absl::btree_set<std::pair<Time, MeterKey>> wakes_;
  absl::btree_set<MeterKey> opening_;
  std::vector<Parked> released_;  // of throttles that changed or are gone
  absl::btree_map<MeterKey, Time> paused_;
  Time cooled_until_ = 0;      // the latest of all
  Time left_alone_until_ = 0;  // the same; kNever while anything is paused
  breaker::Circuits circuits_;
  costs::Ledger ledger_{context_, lifecycle_, *this};
  std::map<LaneId, Claim> claims_;
  absl::btree_set<std::pair<Time, LaneId>> claim_reviews_;
  absl::flat_hash_map<LaneId, uint32_t> refusals_;  // by claims, since the lane was last served
  // By throttle and scope. Meters know groups and keys only by hash, so views read the names from these tasks.
  RecentMap<std::pair<uint64_t, uint64_t>, TaskId, 10'000> last_started_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_METERS_H_
