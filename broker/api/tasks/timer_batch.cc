#include "broker/api/tasks/timer_batch.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/status.h"

namespace penstock::broker {
namespace {

constexpr size_t kSkippedTimersMax = 16'384;

v1::TaskState StateOfTimer(const TimerRun& run, Time now) {
  if (run.position.due <= now || run.kind == TimerKind::kReturned) return v1::TASK_STATE_AVAILABLE;
  if (run.kind == TimerKind::kRetryable) return v1::TASK_STATE_RETRYABLE;
  return run.kind == TimerKind::kBlocked ? v1::TASK_STATE_BLOCKED : v1::TASK_STATE_SCHEDULED;
}

}  // namespace

absl::StatusOr<TimerBatch> ReadTimerBatch(const TaskReader& reader, const TaskFilter& filter, LaneId lane,
                                          TimerPosition from, size_t runs_max) {
  const Keys& keys = reader.keys();
  const Time now = reader.now();
  if (!filter.MayFit(v1::TASK_STATE_AVAILABLE)) from = std::max(from, TimerPosition{now + 1, TaskId()});
  const bool wants_future = filter.MayFit(v1::TASK_STATE_SCHEDULED) || filter.MayFit(v1::TASK_STATE_RETRYABLE) ||
                            filter.MayFit(v1::TASK_STATE_BLOCKED);
  // An available task can be due slightly ahead, to keep its place in a FIFO key.
  const std::string end = wants_future ? keys.PastLane('T', lane) : keys.Timer(lane, now + kSecond, TaskId());
  // A run is stored under its first task, which may come before `from`.
  const std::string begin = keys.Timer(lane, from.due, TaskId(keys.partition(), from.task.block(), 0));
  TimerBatch batch;
  absl::Status broken;
  const auto visit = [&](std::string_view key, std::string_view value) {
    const TimerKey timer = ParseTimerKey(key);
    TimerRun run{{timer.due, timer.task}};
    const auto body = OpenValue(key, value);
    broken = body.status();
    if (body.ok() && !DecodeTimer(*body, &run.count, &run.kind)) broken = absl::DataLossError("a timer is corrupt");
    if (!broken.ok()) return false;
    const TimerPosition past{timer.due, TaskId(timer.task.value() + run.count)};
    if (past <= from) return true;
    run.position = std::max(run.position, from);
    run.count = static_cast<uint32_t>(past.task.value() - run.position.task.value());
    const bool in_scope = run.kind == TimerKind::kScheduled ? filter.MayFitUntouched() : !filter.only_untouched();
    if (in_scope && filter.MayFit(StateOfTimer(run, now))) {
      batch.runs.push_back(run);
    } else {
      ++batch.skipped;
    }
    if (batch.runs.size() >= runs_max || batch.skipped >= kSkippedTimersMax) batch.next = past;
    return !batch.next;
  };
  RETURN_IF_ERROR(reader.store().Scan(Family::kIndex, begin, end, visit));
  RETURN_IF_ERROR(broken);
  return batch;
}

}  // namespace penstock::broker
