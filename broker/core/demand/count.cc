#include "broker/core/demand/count.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "broker/model/labels.h"
#include "broker/model/release.h"

namespace penstock::broker::demand {
namespace {

// About a millisecond of work.
constexpr int kLanesPerStep = 4'096;
// A lane whose next task may have to be read from the store costs as much as this many.
constexpr int kLanesPerRead = 32;
// No further step is taken above this count, which also bounds Count::admitted.
constexpr uint64_t kEnoughTasks = 100'000;
// Workers keep the bucket of a rate limit empty. Without looking ahead, they would be scaled to zero while in use.
constexpr Span kRateLookahead = 10 * kSecond;

class CountStep {
 public:
  CountStep(CoreContext& context, Dispatcher& dispatcher, const WorkerPool& pool, Count& count)
      : context_(context), dispatcher_(dispatcher), pool_(pool), count_(count) {}

  // Returns false if lanes remain.
  bool AddStartable() {
    for (auto name = pool_.queues.lower_bound(count_.queue); name != pool_.queues.end(); ++name) {
      const QueueState* queue = context_.state.FindQueue(*name);
      if (queue == nullptr || ReadyIndex::IsBlocked(*queue) || queue->counters.available == 0) continue;
      const LaneId first = *name == count_.queue ? count_.lane : LaneId();
      for (auto lane = queue->lanes.lower_bound(first); lane != queue->lanes.end(); ++lane) {
        if (--budget_ < 0) {
          count_.queue = *name;
          count_.lane = *lane;
          return false;
        }
        AddLane(context_.state.FindLane(*lane));
      }
    }
    return true;
  }

  void AddRunning() {
    absl::flat_hash_set<QueueId> queues;
    for (const std::string& name : pool_.queues) {
      const QueueState* queue = context_.state.FindQueue(name);
      if (queue != nullptr && queue->counters.running > 0) queues.insert(queue->id);
    }
    if (queues.empty()) return;
    context_.state.ForEachLease([&](const Lease& lease) {
      if (queues.contains(lease.queue) && Handles(lease.type)) ++count_.running;
    });
  }

 private:
  void AddLane(Lane* lane) {
    uint64_t tasks = lane->fresh_count + lane->timed_due();
    if (tasks == 0) return;
    const TypeId type = lane->key.fifo ? NextTypeOfKey(lane) : lane->key.type;
    if (type.empty() || !Handles(type)) return;
    if (lane->key.fifo) tasks = 1;
    count_.startable += dispatcher_.meters().any() ? Admit(dispatcher_.deliverer().PlaceOf(*lane, type), tasks) : tasks;
  }

  // Empty if the key is held by a task that is running, dead or not due.
  TypeId NextTypeOfKey(Lane* lane) {
    if (lane->is_ready()) return lane->ready->owner->type;
    if (lane->hold() != nullptr && lane->hold()->due > context_.now.wall) return {};
    if (lane->timed_due() > 0) budget_ -= kLanesPerRead;
    const auto head = dispatcher_.deliverer().HeadOf(lane);
    return head ? head->type : TypeId();
  }

  // Returns how many of the tasks the pauses, cooldowns and throttles allow beside those already counted.
  uint64_t Admit(const TaskPlace& place, uint64_t tasks) {
    Meters& meters = dispatcher_.meters();
    if (meters.LeftAloneUntil(place) != 0) return 0;
    if (meters.has_units()) {
      meters.SeedAverageCost(place,
                             [&] { return dispatcher_.deliverer().FirstOf(context_.state.FindLane(place.lane)); });
    }
    const std::vector<Meters::Capacity> capacities = meters.CapacitiesOf(place, kRateLookahead);
    budget_ -= static_cast<int>(capacities.size());
    for (const Meters::Capacity& capacity : capacities) {
      const auto admitted = count_.admitted.find(capacity.meter);
      const uint64_t used = admitted == count_.admitted.end() ? 0 : admitted->second;
      if (capacity.tasks == 0 && !count_.awaits_slot) count_.awaits_slot = AwaitsOnlySlots(place);
      if (used >= capacity.tasks) return 0;
      tasks = std::min(tasks, capacity.tasks - used);
    }
    for (const Meters::Capacity& capacity : capacities) count_.admitted[capacity.meter] += tasks;
    return tasks;
  }

  bool AwaitsOnlySlots(const TaskPlace& place) {
    const std::vector<MeterVerdict> closed = dispatcher_.meters().CheckAll(place, TaskCost());
    return std::all_of(closed.begin(), closed.end(), [](const MeterVerdict& verdict) {
      return verdict.state == MeterState::kFull && !verdict.by_circuit;
    });
  }

  bool Handles(TypeId type) {
    const auto [entry, is_new] = handled_.try_emplace(type, false);
    if (is_new && (pool_.types.empty() || pool_.types.contains(context_.state.TypeName(type)))) {
      const std::vector<std::string_view> required = SplitLabels(context_.state.TypeLabels(type));
      entry->second = std::all_of(required.begin(), required.end(), [this](std::string_view label) {
        return label == flows::kStepsLabel || label.starts_with(releases::kLabelPrefix) || pool_.labels.contains(label);
      });
    }
    return entry->second;
  }

  CoreContext& context_;
  Dispatcher& dispatcher_;
  const WorkerPool& pool_;
  Count& count_;
  absl::flat_hash_map<TypeId, bool> handled_;
  int budget_ = kLanesPerStep;
};

}  // namespace

Count Advance(CoreContext& context, Dispatcher& dispatcher, const WorkerPool& pool, Count count) {
  dispatcher.Prepare();
  CountStep step(context, dispatcher, pool, count);
  count.complete = context.options.paused || step.AddStartable() || count.startable >= kEnoughTasks;
  // Last, so that a task that starts between two steps is not missed.
  if (count.complete) step.AddRunning();
  // Another pool fills the limit. Without a worker, this pool would never compete for a slot that becomes free.
  if (count.complete && count.awaits_slot && count.running + count.startable == 0) count.startable = 1;
  return count;
}

}  // namespace penstock::broker::demand
