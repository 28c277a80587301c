#include "broker/core/groups/backlog.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/storage/records.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::groups {
namespace {

constexpr int kLanesPerScanStep = 1'024;
constexpr size_t kGroupsPerRanking = 10;

using TallyEntry = const std::pair<const uint64_t, Scan::Tally>*;

bool HasLargerBacklog(TallyEntry a, TallyEntry b) {
  return std::pair(b->second.available, a->first) < std::pair(a->second.available, b->first);
}

bool HasWaitedLonger(TallyEntry a, TallyEntry b) {
  return std::pair(a->second.oldest, a->first) < std::pair(b->second.oldest, b->first);
}

// The leaders of both rankings, by descending backlog.
std::vector<TallyEntry> RankGroups(const Scan& scan) {
  std::vector<TallyEntry> all;
  all.reserve(scan.tallies.size());
  for (const auto& entry : scan.tallies) all.push_back(&entry);
  std::vector<TallyEntry> top;
  const auto end = all.begin() + static_cast<std::ptrdiff_t>(std::min(all.size(), kGroupsPerRanking));
  for (const auto order : {HasLargerBacklog, HasWaitedLonger}) {
    std::partial_sort(all.begin(), end, all.end(), order);
    top.insert(top.end(), all.begin(), end);
  }
  std::sort(top.begin(), top.end(), HasLargerBacklog);
  top.erase(std::unique(top.begin(), top.end()), top.end());
  return top;
}

// Lanes have only the hash of a group. Absent: the lane has emptied since it was counted.
absl::StatusOr<std::optional<std::string>> ReadGroupName(Lifecycle& lifecycle, Dispatcher& dispatcher, Lane* lane) {
  const std::optional<TaskId> first = lane == nullptr ? std::nullopt : dispatcher.deliverer().FirstOf(lane);
  if (!first) return std::nullopt;
  const absl::StatusOr<Lifecycle::StoredTask> task = lifecycle.Load(*first);
  if (absl::IsNotFound(task.status())) return std::nullopt;
  RETURN_IF_ERROR(task.status());
  if (!task->has_spec()) return std::nullopt;
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(task->spec(), &spec));
  return spec.group();
}

}  // namespace

absl::StatusOr<Scan> Advance(CoreContext& context, Lifecycle& lifecycle, Dispatcher& dispatcher, std::string_view queue,
                             Scan scan) {
  const QueueState* state = context.state.FindQueue(queue);
  if (state == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", queue));
  dispatcher.Prepare();
  int lanes_left = kLanesPerScanStep;
  for (auto id = state->lanes.lower_bound(scan.next_lane); id != state->lanes.end(); ++id) {
    scan.next_lane = *id;
    if (lanes_left-- == 0) return scan;
    Lane* lane = context.state.FindLane(*id);
    const uint64_t available = lane->fresh_count + lane->timed_due();
    if (available == 0) continue;
    Scan::Tally& tally = scan.tallies[lane->group];
    if (tally.available == 0 || !lane->key.fifo) tally.sample = lane->id;
    tally.available += available;
    tally.oldest = std::min(tally.oldest, dispatcher.deliverer().OldestOf(lane).since);
  }
  for (const TallyEntry entry : RankGroups(scan)) {
    const Scan::Tally& tally = entry->second;
    ASSIGN_OR_RETURN(std::optional<std::string> name,
                     ReadGroupName(lifecycle, dispatcher, context.state.FindLane(tally.sample)));
    const Span age = context.now.wall - std::min(tally.oldest, context.now.wall);
    if (name) scan.top.push_back({*std::move(name), tally.available, age});
  }
  if (scan.top.size() == 1 && scan.top.front().group.empty()) scan.top.clear();
  scan.complete = true;
  return scan;
}

}  // namespace penstock::broker::groups
