#include "broker/core/answers/estimator.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/container/btree_map.h"
#include "broker/core/answers/competitors.h"

namespace penstock::broker {
namespace {

// Looked at for a place; what is beyond counts as those.
constexpr int kLanesOfPlace = 10'000;
// Nine in ten times the truth is within so many deviations of its mean: more than the 1.645 of a normal distribution,
// for the deviation is guessed as well, and what takes long takes longer than what is short is short. This and the next
// ones are what tests/unit/broker/core/estimate_test.cc finds to be so.
constexpr double kNineInTen = 1.8;
// How far, in proportion, the part of other lanes that is guessed to come first may be off: a standard deviation.
constexpr double kOrderError = 0.25;
// The variance of when the last of many ends, in squares of what is left of one on average: pi^2 / 6 where all take
// exponentially long and of how many kinds they are is known.
constexpr double kLastVariance = 2.5;
// Of about so many runs the mean of a run is known.
constexpr double kRunsKnown = 64;
// The key that is done last is not the one with most tasks, but one of those whose tasks also took long: by so many
// deviations.
constexpr double kLongestKey = 1.5;

// What lies between two runs of a slot (the worker's report, a commit, the way back) is not measured. Of shorter runs,
// if there are many, it decides how long they take: then only how fast they ended lately tells.
constexpr double kShortRun = 20'000;
// One that takes so many times as long as a usual run is stuck, or something else: nobody can tell when it ends.
constexpr double kLongestRun = 12;
constexpr uint32_t kLeasesLooked = 256;

Span ToSpan(double micros) { return static_cast<Span>(std::clamp(micros, 0.0, 1e17)); }

SpanEstimate Around(double mean, double variance, double earliest) {
  const double deviation = kNineInTen * std::sqrt(std::max(variance, 0.0));
  return {ToSpan(std::max(mean, earliest)), ToSpan(std::max(mean - deviation, earliest)),
          ToSpan(std::max(mean + deviation, earliest))};
}

// The part of a lane's tasks, from the oldest to the newest, that came before a task: since then, or in that block if
// it was enqueued without a delay.
double PartBefore(const Lane& lane, Time since, BlockId block) {
  const FreshRun& last = lane.runs.newest();
  // Blocks are numbered as they come: that tells apart what came in a burst.
  if (!block.empty() && lane.timed_due() == 0 && lane.runs.has_front()) {
    const uint64_t first = lane.runs.front().block.value();
    if (block.value() < first) return 0;
    if (block.value() > last.block.value()) return 1;
    return (static_cast<double>(block.value() - first) + 0.5) / (static_cast<double>(last.block.value() - first) + 1);
  }
  const Time oldest = lane.is_ready() ? lane.ready_since : lane.runs.front().since;
  const Time newest = std::max({oldest, last.since, lane.timed_due() > 0 ? lane.due_cursor().due : 0});
  if (since < oldest) return 0;
  if (since >= newest) return 1;
  return static_cast<double>(since - oldest) / static_cast<double>(newest - oldest);
}

uint64_t Waiting(const Lane& lane) { return lane.fresh_count + lane.timed_due(); }

// Then the network determines the throughput, and run times say nothing about it.
bool IsLimitedBySendBudget(const Subscription& subscription) {
  return std::all_of(subscription.sessions.begin(), subscription.sessions.end(), [](const auto& entry) {
    const send_budget::Account* account = entry.second->send_account;
    return !entry.second->connected() || (account != nullptr && account->blocked());
  });
}

TypeId TypeOf(const Lane& lane) {
  if (!lane.key.fifo) return lane.key.type;
  if (lane.runs.has_front()) return lane.runs.front().type();
  return lane.ready != nullptr && lane.is_ready() ? lane.ready->owner->type : TypeId();
}

}  // namespace

bool Estimator::IsUsual(const Lease& lease) const {
  const RunSketch* sketch = SketchOf(lease.type);
  if (sketch == nullptr) return false;
  const double longest = kLongestRun * (sketch->mean() + std::sqrt(sketch->variance()));
  return static_cast<double>(context_.now.wall - lease.start_time) <= longest + kMinute;
}

bool Estimator::RunsAreUsual(const QueueState& queue) const {
  if (queue.counters.running == 0) return true;
  uint32_t left = kLeasesLooked;
  for (const auto& [session, list] : context_.state.lease_lists()) {
    for (uint32_t index = list->first; index != kNoLease; index = context_.state.LeaseAt(index).next) {
      if (left-- == 0) return true;
      const Lease& lease = context_.state.LeaseAt(index);
      if (lease.queue == queue.id && !IsUsual(lease)) return false;
    }
  }
  return true;
}

void Estimator::Work::Add(const RunSketch& sketch, double count) {
  mean += count * sketch.mean();
  square += count * (sketch.variance() + sketch.mean() * sketch.mean());
  // Each run may be longer or shorter, and the mean itself is only known from so many.
  variance += count * sketch.variance() + count * count * sketch.variance() / sketch.weight();
  tasks += count;
}

double Estimator::RateOf(const QueueState& queue) {
  const QueueCounters& counters = queue.counters;
  // A time in which nobody works on the queue says nothing of how fast that goes.
  if (counters.available == 0 || queue.paused()) {
    Forget(queue.id);
    return 0;
  }
  return rates_[queue.id].Update({.time = context_.now.elapsed,
                                  .available = counters.available,
                                  .running = counters.running,
                                  .ended = counters.completed_total + counters.failed_total,
                                  .shelved = context_.blocks.shelved_tasks()});
}

void Estimator::Observe(const QueueState& queue) {
  if (queue.counters.running > 0) {
    RateOf(queue);
  } else {
    DrainedIn(queue);  // also discards the rate of a queue without workers
  }
}

Estimator::Place Estimator::PlaceOf(Lane* lane, const Lifecycle::StoredTask& task, Time since) {
  const Time now = context_.now.wall;
  const QueueState& queue = *lane->queue;
  const int urgency = kUrgencies - 1 - task.priority;
  Place place;
  place.in_lane = CountBefore(context_, timers_, lane, task, since);
  const Dispatcher::WorkersFor workers = dispatcher_.FindWorkers(queue, task.type);

  // What else is ready for the same workers.
  Competitors competitors(context_, queue.id, urgency, task.type, since);
  double same = 0;                              // older tasks of its queue, priority and group
  absl::btree_map<uint64_t, double> groups;     // of as urgent tasks of the queue
  absl::btree_map<TypeId, double> types_ahead;  // all of these
  const uint32_t precedence = context_.state.PrecedenceOf(task.type);
  double overtaking = 0;  // newer tasks of the queue with a higher precedence
  double overtaken = 0;   // older ones with a lower precedence
  int lanes_left = kLanesOfPlace;
  const uint64_t own_group = lane->group;
  // Of a task that waited for a time, or came back, its block does not say since when it waits.
  const BlockId block = task.record || task.extras().run_time != 0 ? BlockId() : BlockId(task.id.block());
  dispatcher_.ready().VisitReady([&](const LaneClass& lane_class, const Lane& other) {
    if (lanes_left-- <= 0) return false;
    if (&other == lane || lane_class.parked) return true;
    const bool own_queue = lane_class.queue == queue.id;
    const auto share = std::find_if(lane_class.shares.begin(), lane_class.shares.end(), [&](const Share* each) {
      return std::find(workers.subscriptions.begin(), workers.subscriptions.end(), each->subscription) !=
             workers.subscriptions.end();
    });
    const bool shared_workers = share != lane_class.shares.end();
    // Without any worker, the queue's order alone counts.
    const bool counts = shared_workers || (own_queue && workers.subscriptions.empty());
    if (!counts || (lane_class.blocked && !own_queue)) return true;
    if (!own_queue || lane_class.urgency != urgency) {
      competitors.Add(other, shared_workers ? *share : nullptr);
      return true;
    }
    const double waiting = static_cast<double>(Waiting(other));
    if (queue.shared && other.group != own_group) {
      groups[other.group] += waiting;
      return true;
    }
    const double ahead = waiting * PartBefore(other, since, block);
    const bool competes = ReadyIndex::Compete(*lane, other);
    if (competes && lane_class.precedence < precedence) {
      overtaken += ahead;
      return true;
    }
    same += ahead;
    if (competes && lane_class.precedence > precedence) overtaking += waiting - ahead;
    types_ahead[context_.state.BaseType(lane_class.type)] += ahead;
    return true;
  });

  // Keys that a task holds are not in that order; as soon as it has ended, their next one is.
  uint64_t keys = lane->key.fifo ? 1 : 0;
  for (LaneId id : queue.lanes) {
    if (lanes_left-- <= 0) break;
    const Lane& other = *context_.state.FindLane(id);
    if (!other.key.fifo || &other == lane || !other.has_waiting()) continue;
    ++keys;
    if (other.hold() == nullptr || other.is_ready() || !other.runs.has_front()) continue;
    if (context_.state.FindLeaseIn(other.key.queue, other.hold()->task) == nullptr &&
        other.hold()->due >= flows::kIndefinite)
      continue;  // dead
    const double ahead = static_cast<double>(Waiting(other)) * PartBefore(other, since, block);
    if (ReadyIndex::Compete(*lane, other) && PrecedenceBits(other.runs.front().type()) < precedence) {
      overtaken += ahead;
      continue;
    }
    same += ahead;
    types_ahead[context_.state.BaseType(other.runs.front().type())] += ahead;
  }

  // Groups take turns by their weights until theirs is used up.
  const double in_lane = static_cast<double>(place.in_lane.expected);
  const double own_weight = queue.WeightOf(own_group);
  double in_group = in_lane + same;
  in_group += std::min(overtaking, (in_group + 1) * kMaxOvertakes);
  in_group += std::min(overtaken, std::floor(in_group / kMaxOvertakes));
  double turns = 0;
  for (const auto& [group, waiting] : groups) {
    turns += std::min(waiting, (in_group + 0.5) * queue.WeightOf(group) / own_weight);
  }
  const Competitors::Ahead competing = competitors.CountAhead(in_group + turns);
  for (const auto& [type, count] : competing.types) types_ahead[type] += count;
  const double elsewhere = competing.other_queues;
  double expected = in_group + turns + competing.own_queue;
  // While those of its key run one by one, others run beside them, whenever they came.
  const double slots = workers.fitting.slots;
  if (lane->key.fifo) {
    const double beside = std::min<double>(slots, static_cast<double>(keys));
    expected = std::max(expected, in_lane * beside);
  }
  // For certain: those of its lane, and at most everything that waits.
  const QueueCounters& counters = queue.counters;
  uint64_t all = counters.available;
  uint64_t of_lane = Waiting(*lane);
  if (since > now) {
    all += counters.scheduled + counters.retryable;
    of_lane = lane->fresh_count + lane->timed_count();
  }
  const uint64_t others = all - std::min(all, of_lane);
  const uint64_t most = place.in_lane.high + others;
  const double in_queue =
      static_cast<double>(std::clamp(static_cast<uint64_t>(std::round(expected)), place.in_lane.low, most));
  place.overall = {.expected = static_cast<uint64_t>(std::round(in_queue + elsewhere)),
                   .low = place.in_lane.low,
                   .high = most + competitors.tasks_in_other_queues()};

  // --- when ---
  if (slots == 0) return place;
  const double earliest = static_cast<double>(std::max<Span>(since - now, 0));
  const double prefetched = workers.fitting.prefetched;
  const double before = in_queue + elsewhere + prefetched;
  const double free = workers.fitting.free;
  const TypeId type = context_.state.BaseType(task.type);
  const RunSketch* own = SketchOf(type);
  const std::vector<Meters::Pace> paces = dispatcher_.meters().PacesOf(dispatcher_.deliverer().PlaceOf(*lane, type));
  const bool paced = !paces.empty() || lane->key.fifo;
  if (before < free && !paced) {
    place.starts_in = {ToSpan(earliest), ToSpan(earliest), ToSpan(earliest)};
    return place;
  }
  // A usual run of those ahead: of each type by its part.
  // Those of its key may be of any type that the others are.
  types_ahead[type] += (lane->key.fifo ? 0 : in_lane) + 1 + turns;
  Work usual;
  for (const auto& [ahead, count] : types_ahead) {
    if (const RunSketch* sketch = SketchOf(ahead)) usual.Add(*sketch, count);
  }
  if (usual.tasks <= 0) return place;
  const double mean = usual.mean / usual.tasks;
  if (mean < kShortRun && before > free + slots) {
    const double rate = elsewhere > 0 ? 0 : RateOf(queue);
    if (rate == 0 || paced) return place;
    const double wait = before / rate;
    place.starts_in = Around(wait, wait * wait * BacklogRate::kError * BacklogRate::kError, earliest);
    return place;
  }
  const double part = before > 0 ? std::max(before - free, 0.0) / usual.tasks : 0;
  const double residual = usual.residual();
  // So many have to end first; then a slot is free for it, but for what is left of those that run now.
  double wait = 0, variance = 0;
  if (before >= free) {
    wait = ((before - free) * mean + residual) / slots;
    variance = (part * usual.variance + residual * residual) / (slots * slots);
  }
  const double in_lane_error = static_cast<double>(place.in_lane.high - place.in_lane.low) / 4;
  const double order_error = kOrderError * (expected - in_lane + elsewhere);
  const double error = std::sqrt(in_lane_error * in_lane_error + order_error * order_error) * mean / slots;
  variance += error * error;
  // What runs one at a time, or so many at a time, takes its own time.
  if (lane->key.fifo) {
    const bool held = lane->hold() != nullptr && lane->hold()->task != task.id && lane->hold()->due == kNever;
    const double alone = in_lane * mean + (held ? residual : 0);
    if (alone > wait) {
      wait = alone;
      variance = in_lane * usual.spread() * (1 + in_lane / kRunsKnown) + (held ? residual * residual : 0);
    }
  }
  for (const Meters::Pace& pace : paces) {
    // Who else is let in before it, only the meter knows.
    if (pace.shared || (pace.of_parts && pace.waiters > 1)) return place;
    const double ahead = pace.of_parts ? in_lane : in_queue;
    wait = std::max(wait, ahead * pace.interval);
    if (pace.at_once == 0) continue;
    const double at_once = std::min(pace.at_once, slots);
    const double running = std::min(pace.running, at_once);
    if (ahead + running < at_once) continue;
    if (own == nullptr) return place;
    const double full = ((ahead + running - at_once) * own->mean() + own->residual()) / at_once;
    if (full <= wait) continue;
    wait = full;
    variance = (ahead * own->variance() + own->residual() * own->residual()) / (at_once * at_once);
  }
  // Slots that became busy together become free together: up to a run earlier or later.
  if (wait > 0) variance += mean * mean / 4;
  place.starts_in = Around(wait, variance, earliest);
  return place;
}

Estimator::LastOnes Estimator::LastOf(const absl::btree_map<TypeId, double>& types, const Work& work,
                                      double count) const {
  // Those of a type that run when nothing waits any more, and what is left of each on average.
  struct Left {
    double count;
    double residual;
  };
  std::vector<Left> left;
  double longest = 0, spread = 0, all = 0;
  for (const auto& [type, waiting] : types) {
    const RunSketch& sketch = *SketchOf(type);
    if (sketch.mean() <= 0) continue;
    const double time = waiting * sketch.mean();
    left.push_back({time, sketch.residual()});
    longest = std::max(longest, sketch.residual());
    spread += time * std::min(sketch.variance() / (sketch.mean() * sketch.mean()), 1.0);
    all += time;
  }
  if (left.empty()) return {};
  spread /= all;
  for (Left& of_type : left) of_type.count *= count / all;
  // What is left is taken for exponentially long, by its type. Then the last one ends, in the mean, when e^-gamma of
  // them would be left.
  constexpr double kGamma = 0.5772;
  const auto after = [&](double span) {
    Left sum{0, 0};
    for (const Left& of_type : left) {
      const double still = of_type.count * std::exp(-span / of_type.residual);
      sum.count += still;
      sum.residual += still * of_type.residual;
    }
    return sum;
  };
  double ends = longest * std::max(kGamma + std::log(std::max(count, 1.0)), 1.0);
  if (left.size() > 1) {
    double low = 0;
    for (double step = ends / 2; step > ends / 1'000; step /= 2) {
      if (after(low + step).count > std::exp(-kGamma)) low += step;
    }
    ends = low;
  }
  const Left then = after(ends);
  const double residual = work.residual();
  const double of_last = then.count > 0 ? then.residual / then.count : residual;
  // Runs that take equally long end together.
  return {residual + std::max(ends - residual, 0.0) * spread, of_last * of_last * spread};
}

SpanEstimate Estimator::DrainedIn(const QueueState& queue) {
  const QueueCounters& counters = queue.counters;
  const double rate = RateOf(queue);
  if (counters.available + counters.running == 0 || !queue.pauses.empty() || dispatcher_.stopped()) return {};
  if (!RunsAreUsual(queue)) return {};
  // A part of the lanes stands for all of them.
  absl::btree_map<TypeId, double> types;
  Work of_keys;
  double visited = 0, most_of_key = 0;
  // What handlers asked to leave alone goes on later: the first of it, and the last.
  Span first_wait = kNever, last_wait = 0;
  struct Paced {
    Meters::Pace pace;
    double tasks = 0, time = 0;
  };
  absl::btree_map<MeterKey, Paced> paced;
  size_t lanes_left = kLanesOfDrain;
  for (LaneId id : queue.lanes) {
    if (lanes_left-- == 0) break;
    const Lane& lane = *context_.state.FindLane(id);
    const TypeId type = TypeOf(lane);
    const double waiting = static_cast<double>(Waiting(lane));
    if (waiting == 0 || type.empty()) continue;
    const TaskPlace place = dispatcher_.deliverer().PlaceOf(lane, type);
    if (dispatcher_.meters().HasOpenCircuit(place)) return {};
    Span wait = std::max<Span>(dispatcher_.meters().LeftAloneUntil(place) - context_.now.wall, 0);
    if (lane.hold() != nullptr && context_.state.FindLeaseIn(lane.key.queue, lane.hold()->task) == nullptr) {
      if (lane.hold()->due >= flows::kIndefinite) return {};  // a dead task keeps its key until somebody does something
      wait = std::max(wait, lane.hold()->due - context_.now.wall);
    }
    for (const Meters::Pace& pace : dispatcher_.meters().PacesOf(place)) {
      // What a meter lets in of others is not known here: those of other queues, or lanes that are not looked at.
      if (pace.shared || (pace.of_parts && queue.lanes.size() > kLanesOfDrain)) return {};
      Paced& counted = paced[pace.meter];
      counted.pace = pace;
      counted.tasks += waiting;
      if (const RunSketch* sketch = SketchOf(type)) counted.time += waiting * sketch->mean();
    }
    first_wait = std::min(first_wait, wait);
    last_wait = std::max(last_wait, wait);
    types[type] += waiting;
    visited += waiting;
    if (!lane.key.fifo) continue;
    // A key's tasks may be of several types; only that of its first is known.
    if (const RunSketch* sketch = SketchOf(type)) of_keys.Add(*sketch, waiting);
    most_of_key = std::max(most_of_key, waiting);
  }
  Work work;
  absl::btree_map<uint32_t, Subscription*> subscriptions;  // by id
  std::vector<std::pair<double, double>> type_slots;       // and the work for them
  const double scale = visited == 0 ? 0 : static_cast<double>(counters.available) / visited;
  for (const auto& [type, waiting] : types) {
    const RunSketch* sketch = SketchOf(type);
    const Dispatcher::WorkersFor workers = dispatcher_.FindWorkers(queue, type);
    // A worker may come at any time before the next question, so no rate is counted from this one.
    if (workers.fitting.slots == 0 && counters.running == 0) Forget(queue.id);
    if (sketch == nullptr || workers.fitting.slots == 0) return {};
    work.Add(*sketch, waiting * scale);
    for (Subscription* of : workers.subscriptions) subscriptions.emplace(of->id, of);
    type_slots.emplace_back(workers.fitting.slots, waiting * sketch->mean());
  }
  if (visited == 0 && counters.available > 0) return {};
  // The queue gets an equal share of workers that have other queues, and more once those have run out.
  double slots = 0;
  bool network_limited = true;
  for (const auto& [id, subscription] : subscriptions) {
    network_limited = network_limited && IsLimitedBySendBudget(*subscription);
    const Subscription::Backlog backlog = dispatcher_.CountBacklog(subscription);
    if (backlog.tasks == 0) continue;
    const double by_tasks = static_cast<double>(counters.available) / static_cast<double>(backlog.tasks);
    slots += subscription->workers.slots * std::max(by_tasks, 1.0 / backlog.queues);
  }
  const double running = static_cast<double>(counters.running);
  if (work.tasks <= 0) return {};  // only what runs is left: of whichever types
  const double mean = work.mean / work.tasks;
  // Of a part of the work fewer may run at once: as if there were fewer slots for all of it.
  const auto limit = [&](double at_once, double part) {
    if (at_once > 0 && part > 0) slots = std::min(slots, at_once * work.mean / (part * scale));
  };
  for (const auto& [at_once, part] : type_slots) limit(at_once, part);
  double interval = 0;
  for (const auto& [key, counted] : paced) {
    limit(counted.pace.at_once, counted.time);
    interval = std::max(interval, counted.pace.interval * counted.tasks * scale);
  }
  if (network_limited || (mean < kShortRun && work.tasks > slots)) {
    if (rate == 0) return {};
    const double drained = std::max(work.tasks / rate, interval) + static_cast<double>(last_wait);
    return Around(drained, drained * drained * BacklogRate::kError * BacklogRate::kError, interval);
  }
  const double residual = work.residual();
  slots = std::max(slots, 1e-3);
  // All slots are busy until nothing waits any more; then what runs in each ends, and the last of these ends it all.
  const LastOnes last = LastOf(types, work, std::min(slots, work.tasks + running));
  const double busy = std::max((work.mean + running * residual) / slots - residual, 0.0);
  double drained = busy + last.ends;
  if (visited > 0) {
    drained = std::max(drained + static_cast<double>(first_wait), static_cast<double>(last_wait) + mean);
  }
  double variance = (work.variance + running * residual * residual) / (slots * slots) + kLastVariance * last.variance;
  if (most_of_key > 0 && of_keys.tasks > 0) {
    const double key_variance = most_of_key * of_keys.spread();
    const double longest = most_of_key * of_keys.mean / of_keys.tasks + kLongestKey * std::sqrt(key_variance);
    if (longest > drained) {
      drained = longest;
      variance = 0;
    }
    variance += key_variance;
  }
  // As of a start: runs that began together end together.
  variance += mean * mean / 4;
  return Around(std::max(drained, interval), variance, mean / 2);
}

SpanEstimate Estimator::DrainedIn(const Lane& lane) {
  if (lane.queue == nullptr || lane.queue->paused() || lane.hold() == nullptr) return {};
  const Time now = context_.now.wall;
  const uint64_t waiting = lane.fresh_count + lane.timed_count();
  const Lease* lease = context_.state.FindLeaseIn(lane.key.queue, lane.hold()->task);
  const bool runs = lease != nullptr;
  // A dead holder keeps it until somebody does something.
  if (runs ? !IsUsual(*lease) : lane.hold()->due >= flows::kIndefinite) return {};
  TypeId type = TypeOf(lane);
  if (type.empty() && runs) type = lease->type;
  if (type.empty()) return {};
  const Time opens = dispatcher_.meters().LeftAloneUntil(dispatcher_.deliverer().PlaceOf(lane, type));
  if (opens == kNever || dispatcher_.meters().HasOpenCircuit(dispatcher_.deliverer().PlaceOf(lane, type))) return {};
  const double slots = dispatcher_.FindWorkers(*lane.queue, type).fitting.slots;
  if (slots == 0) return {};
  const RunSketch* sketch = SketchOf(type);
  if (sketch == nullptr) return {};
  double interval = 0;
  for (const Meters::Pace& pace : dispatcher_.meters().PacesOf(dispatcher_.deliverer().PlaceOf(lane, type))) {
    if (pace.waiters > 1) return {};  // others come in between
    interval = std::max(interval, pace.interval * static_cast<double>(waiting));
  }
  Work work;
  work.Add(*sketch, static_cast<double>(waiting));
  const double residual = runs ? SketchOf(lease->type)->residual() : 0;
  double first = runs ? residual : static_cast<double>(std::max<Span>(lane.hold()->due - now, 0));
  first = std::max(first, static_cast<double>(std::max<Span>(opens - now, 0)));
  const double first_variance = residual * residual;
  // Unless the wait for the first is what counts.
  const bool short_runs = sketch->mean() < kShortRun && waiting > 1;
  if (short_runs && static_cast<double>(waiting) * kShortRun > first / 10) return {};
  // Where more keys have tasks than run at a time, each waits for its turn after every task, until the others are done.
  const double lanes = static_cast<double>(lane.queue->lanes.size());
  const double usual = static_cast<double>(lane.queue->counters.available) / lanes;
  const double shared = std::min(static_cast<double>(waiting), usual);
  const double turns = shared * sketch->mean() * std::max(lanes / slots - 1, 0.0);
  return Around(std::max(first + work.mean + turns, interval), work.variance + first_variance + turns * turns / 4, 0);
}

}  // namespace penstock::broker
