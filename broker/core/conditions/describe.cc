#include "broker/core/conditions/describe.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "broker/core/conditions/failures.h"
#include "broker/core/tasks/last_attempt.h"
#include "broker/core/usage/limits.h"
#include "broker/storage/task_records.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::conditions {
namespace {

// How long events count as recent.
constexpr Span kDeathIsRecent = kHour;
constexpr Span kRejectionIsRecent = 5 * kMinute;
// Longer than any summary of an error.
constexpr size_t kErrorBytesKept = 1'024;

bool IsWithin(Span span, Time time, Time now) { return time != 0 && now - time < span; }

// Returns the last attempt of a task that has failed, unless the task has recovered or no longer matters.
std::optional<records::AttemptRecord> UnresolvedFailure(CoreContext& context, Lifecycle& lifecycle,
                                                        const QueueState& queue, TaskId task, bool is_recent) {
  const auto stored = lifecycle.Load(task);
  if (!stored.ok() || !stored->record) {
    // The queue may delete its dead tasks before anybody sees them.
    const bool may_have_expired = is_recent && queue.settings.dead_retention < kDeathIsRecent;
    return may_have_expired ? std::optional(records::AttemptRecord()) : std::nullopt;
  }
  const records::TaskRecord& record = *stored->record;
  if (!stored->dead() && !lifecycle.Unfinished(task)) return std::nullopt;
  if ((stored->dead() || stored->lane.queue != queue.id) && !is_recent) return std::nullopt;
  // A first retry may well succeed, however long it takes.
  if (context.state.FindLease(task) != nullptr && record.attempt() - record.attempt_base() < 2) return std::nullopt;
  records::AttemptRecord last = ReadLastAttempt(context, task, record);
  if (last.outcome() == v1::ATTEMPT_OUTCOME_SNOOZED) return std::nullopt;
  return last;
}

std::optional<Failing> DescribeWindow(CoreContext& context, Lifecycle& lifecycle, const QueueState& queue,
                                      const FailureWindow& window) {
  const FailureWindow::Counts counts = Evaluate(window, context.now.wall);
  if (counts.failed == 0) return std::nullopt;
  const bool is_recent = IsWithin(kDeathIsRecent, window.last_failure, context.now.wall);
  for (auto task = window.tasks.rbegin(); task != window.tasks.rend(); ++task) {
    const std::optional<records::AttemptRecord> last = UnresolvedFailure(context, lifecycle, queue, *task, is_recent);
    if (!last) continue;
    return Failing{.type = window.type,
                   .attempts = counts.attempts,
                   .failed = counts.failed,
                   .task = *task,
                   .error_type = last->error_type().substr(0, kErrorBytesKept),
                   .error_message = last->error_message().substr(0, kErrorBytesKept)};
  }
  return std::nullopt;
}

// The queue as a whole is named only if none of its types is, or if it has more failing types than windows.
std::vector<Failing> DescribeFailing(CoreContext& context, Lifecycle& lifecycle, const QueueState& queue) {
  std::vector<Failing> failing;
  for (const bool whole_queue : {false, true}) {
    for (const FailureWindow& window : queue.recent.failures) {
      if (window.type.empty() != whole_queue) continue;
      if (auto one = DescribeWindow(context, lifecycle, queue, window)) failing.push_back(*std::move(one));
    }
    if (!failing.empty() && queue.recent.failures.size() < kWindowsMax) break;
  }
  std::ranges::sort(failing, {}, &Failing::type);
  return failing;
}

FullLimit FullLimitOf(const CoreContext& context, const QueueState& queue) {
  // Rejections start before a limit in bytes is reached exactly.
  const bool has_rejected = IsWithin(kRejectionIsRecent, queue.recent.rejection_time, context.now.wall);
  const uint64_t needed = has_rejected ? queue.recent.rejected_bytes : 1;
  const auto lacks_room = [&](uint64_t used, uint64_t limit) {
    return limit != 0 && used + (needed > limit ? 1 : needed) > limit;
  };
  const QueueSettings& settings = queue.settings;
  if (lacks_room(queue.totals.stored(), usage::MaxStoredBytes(context, queue))) return FullLimit::kStoredBytes;
  if (settings.max_waiting != 0 && queue.waiting() >= settings.max_waiting) return FullLimit::kWaiting;
  return lacks_room(queue.waiting_bytes, settings.max_waiting_bytes) ? FullLimit::kWaitingBytes : FullLimit::kNone;
}

DeadLetterObstacle DeadLetterObstacleOf(CoreContext& context, const QueueState& queue) {
  if (queue.settings.dead_letter_queue.empty()) return DeadLetterObstacle::kNone;
  const QueueState* target = context.state.FindQueue(queue.settings.dead_letter_queue);
  if (target == nullptr) return DeadLetterObstacle::kMissing;
  if (target->draining) return DeadLetterObstacle::kDraining;
  const bool was_rejected = IsWithin(kRejectionIsRecent, queue.recent.dead_letter_rejection_time, context.now.wall);
  return was_rejected && queue.counters.dead > 0 ? DeadLetterObstacle::kFull : DeadLetterObstacle::kNone;
}

bool HasUncountedBacklog(CoreContext& context, const QueueState& queue) {
  if (queue.bytes_from == 0 || queue.settings.max_waiting != 0 || queue.waiting() == 0) return false;
  if (queue.waiting_bytes == 0) return true;
  // The oldest lanes come first.
  int lanes_left = 16;
  for (const LaneId id : queue.lanes) {
    if (lanes_left-- == 0) break;
    const Lane& lane = *context.state.FindLane(id);
    if (lane.fresh_count > 0 && lane.runs.has_front() && lane.runs.front().block.value() < queue.bytes_from)
      return true;
  }
  return false;
}

}  // namespace

View Describe(CoreContext& context, Lifecycle& lifecycle, const QueueState& queue, Time oldest_available) {
  const Recent& recent = queue.recent;
  const Time now = context.now.wall;
  View view;
  view.failing = DescribeFailing(context, lifecycle, queue);
  view.full = FullLimitOf(context, queue);
  view.dead_letter_obstacle = DeadLetterObstacleOf(context, queue);
  view.has_recent_death = queue.counters.dead > 0 && IsWithin(kDeathIsRecent, recent.death_time, now);
  view.has_recent_dead_letter = IsWithin(kDeathIsRecent, recent.dead_letter_time, now) ||
                                (oldest_available != kNever && now - oldest_available < kDeathIsRecent);
  view.has_uncounted_backlog = HasUncountedBacklog(context, queue);
  if (queue.counters.available > 0 && IsWithin(kRejectionIsRecent, recent.unused_capacity_time, now)) {
    view.unused_capacity_throttle = recent.unused_capacity_throttle;
    view.unused_capacity_type = recent.unused_capacity_type;
  }
  return view;
}

}  // namespace penstock::broker::conditions
