#include "broker/core/groups/backlog.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "broker/storage/records.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::groups {
namespace {

// Each step waits for a commit, so a million lanes must not take many.
constexpr int kLanesPerScanStep = 16'384;
// A lane with due timers may have to read the store.
constexpr int kTimerLaneWeight = 32;
// Bounds the memory of a scan, and the work of its last step.
constexpr size_t kTalliesMax = 10'000;
constexpr size_t kGroupsPerRanking = 10;

using Tally = Scan::Tally;

bool HasLargerBacklog(const Tally& a, const Tally& b) {
  return std::pair(b.available, a.group) < std::pair(a.available, b.group);
}

bool HasWaitedLonger(const Tally& a, const Tally& b) {
  return std::pair(a.oldest, a.group) < std::pair(b.oldest, b.group);
}

// Keeps the first `count` groups of each ranking.
void KeepLeaders(size_t count, std::vector<Tally>* tallies) {
  if (tallies->size() <= count) return;
  const auto last_kept = tallies->begin() + static_cast<std::ptrdiff_t>(count - 1);
  std::nth_element(tallies->begin(), last_kept, tallies->end(), HasLargerBacklog);
  const Tally smallest = *last_kept;
  std::nth_element(tallies->begin(), last_kept, tallies->end(), HasWaitedLonger);
  const Tally youngest = *last_kept;
  std::erase_if(*tallies, [&](const Tally& tally) {
    return HasLargerBacklog(smallest, tally) && HasWaitedLonger(youngest, tally);
  });
}

// Adds the next lanes to the tallies. Returns whether it has reached the last one.
bool TallyLanes(CoreState& state, Dispatcher& dispatcher, const QueueState& queue, Scan* scan) {
  std::vector<Tally>& tallies = scan->tallies;
  absl::flat_hash_map<uint64_t, size_t> positions(tallies.size());
  for (size_t i = 0; i < tallies.size(); ++i) positions.emplace(tallies[i].group, i);
  int budget = kLanesPerScanStep;
  for (auto id = queue.lanes.lower_bound(scan->next_lane); id != queue.lanes.end(); ++id) {
    scan->next_lane = *id;
    if (budget-- <= 0) return false;
    Lane* lane = state.FindLane(*id);
    const uint64_t available = lane->fresh_count + lane->timed_due();
    if (available == 0 || (scan->stage == Scan::Stage::kRecount && !positions.contains(lane->group))) continue;
    const auto [position, added] = positions.try_emplace(lane->group, tallies.size());
    if (added) tallies.emplace_back().group = lane->group;
    Tally& tally = tallies[position->second];
    tally.available += available;
    tally.oldest = std::min(tally.oldest, dispatcher.deliverer().OldestOf(lane).since);
    if (lane->timed_due() > 0) budget -= kTimerLaneWeight;
    // Of equal lanes, the newest is the least likely to empty during the scan.
    if (available >= tally.sample_tasks) {
      tally.sample = lane->id;
      tally.sample_tasks = available;
    }
  }
  return true;
}

// Lanes have only the hash of a group. Absent: the lane has emptied since it was counted, or its FIFO key has passed to
// another group.
absl::StatusOr<std::optional<std::string>> ReadGroupName(Lifecycle& lifecycle, Dispatcher& dispatcher, uint64_t group,
                                                         Lane* lane) {
  if (group == 0) return std::string();
  const std::optional<TaskId> first = lane == nullptr ? std::nullopt : dispatcher.deliverer().FirstOf(lane);
  if (!first) return std::nullopt;
  const absl::StatusOr<Lifecycle::StoredTask> task = lifecycle.Load(*first);
  if (absl::IsNotFound(task.status())) return std::nullopt;
  RETURN_IF_ERROR(task.status());
  if (!task->has_spec()) return std::nullopt;
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(task->spec(), &spec));
  if (NameHash(spec.group()) != group) return std::nullopt;
  return spec.group();
}

}  // namespace

absl::StatusOr<Scan> Advance(CoreContext& context, Lifecycle& lifecycle, Dispatcher& dispatcher, std::string_view queue,
                             Scan scan) {
  const QueueState* state = context.state.FindQueue(queue);
  if (state == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", queue));
  dispatcher.Prepare();
  if (!TallyLanes(context.state, dispatcher, *state, &scan)) {
    if (scan.tallies.size() > kTalliesMax) {
      KeepLeaders(kTalliesMax / 2, &scan.tallies);
      scan.stage = Scan::Stage::kPruned;
    }
    return scan;
  }
  KeepLeaders(kGroupsPerRanking, &scan.tallies);
  if (scan.stage == Scan::Stage::kPruned) {
    Scan recount;
    recount.stage = Scan::Stage::kRecount;
    for (const Tally& leader : scan.tallies) recount.tallies.emplace_back().group = leader.group;
    return recount;
  }
  std::sort(scan.tallies.begin(), scan.tallies.end(), HasLargerBacklog);
  for (const Tally& tally : scan.tallies) {
    if (tally.available == 0) continue;
    ASSIGN_OR_RETURN(std::optional<std::string> name,
                     ReadGroupName(lifecycle, dispatcher, tally.group, context.state.FindLane(tally.sample)));
    const Span age = context.now.wall - std::min(tally.oldest, context.now.wall);
    if (name) scan.top.push_back({*std::move(name), tally.available, age});
  }
  if (scan.top.size() == 1 && scan.top.front().group.empty()) scan.top.clear();
  scan.complete = true;
  return scan;
}

}  // namespace penstock::broker::groups
