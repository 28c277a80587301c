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
#include "absl/functional/function_ref.h"
#include "broker/core/breaker/circuits.h"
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

  // The first meter that keeps a task of this place and cost back. 0: the next task, whatever it costs; the cost of a
  // task that did not fit is waited for.
  MeterVerdict Check(const TaskPlace& place, uint16_t cost);
  // All of them: those that keep back the next task of its place, whichever that is, and those that have no room for
  // this one.
  std::vector<MeterVerdict> CheckAll(const TaskPlace& place, uint16_t cost);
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
  bool Fits(const TaskPlace& place, uint16_t cost);
  // `waiter` is to look again when the meter may be open. REQUIRES: it is closed.
  void Wait(const MeterVerdict& closed, const Parked& waiter);

  // The task is lent. True: it is counted as running, so GiveBack is to be called at its end. `lease` is null for
  // a graph, which no worker runs and which therefore cannot be a probe.
  bool Take(const TaskPlace& place, uint16_t cost, const Lease* lease = nullptr);
  void GiveBack(const TaskPlace& place, uint16_t cost, const Lease* lease = nullptr);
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
  // Valid only for the scope of the part.
  static TaskPlace PlaceOf(CoreState& state, QueueId queue, const QueuePart& part);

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
  Time next_wake() const { return std::min(wakes_.empty() ? kNever : wakes_.begin()->first, circuits_.next_expiry()); }

  // --- views ---
  // The throttle's name; empty: it belongs to none.
  std::string ThrottleOf(const MeterVerdict& closed) const;
  // Why a closed meter keeps a task back, for people.
  std::string Explain(const MeterVerdict& closed);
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
  };
  struct Meter {
    Load* load = nullptr;  // of its throttle
    uint64_t running = 0;  // units
    uint16_t need = 1;     // what the next task costs at least
    Time wake = kNever;    // its place in wakes_
    absl::btree_set<Parked> waiting;
    Parked turn;  // whoever stands behind it is next
  };
  using MeterMap = absl::btree_map<MeterKey, std::unique_ptr<Meter>>;

  MeterVerdict Judge(const ThrottleRule& rule, const MeterKey& key, uint16_t cost);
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
  // Nothing is counted or waits any more.
  void DropIfIdle(const MeterKey& key);
  // It may be open.
  void NoteOpening(const MeterKey& key, Meter& meter);
  void SetWake(const MeterKey& key, Meter& meter, Time wake);
  MeterVerdict JudgeByKey(const MeterKey& key, uint16_t cost);
  // What is cooled, for people.
  std::string CooledName(const MeterKey& key);
  // Until when what a throttle's meter counts is cooled as a whole; 0: it is not.
  Time CooledUntil(ThrottlePer per, uint64_t scope);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  const ThrottleRules& rules_;
  MeterMap meters_;
  std::map<ThrottleId, Load> loads_;  // meters know their places
  absl::btree_set<std::pair<Time, MeterKey>> wakes_;
  absl::btree_set<MeterKey> opening_;
  std::vector<Parked> released_;  // of throttles that changed or are gone
  absl::btree_map<MeterKey, Time> paused_;
  Time cooled_until_ = 0;      // the latest of all
  Time left_alone_until_ = 0;  // the same; kNever while anything is paused
  breaker::Circuits circuits_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_METERS_H_
