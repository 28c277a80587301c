#include "broker/core/tasks/moments.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "broker/core/state/lane_head.h"
#include "broker/storage/identifiers.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

constexpr int kTimersPerTick = 1'024;
// A task that moves is written whole, and finding out whether it does may take reading its block.
constexpr size_t kBytesPerTick = 4 << 20;
constexpr uint64_t kReadsPerTick = 64;
// Timers that are due together are told apart by microseconds (Lifecycle::FreeDue).
constexpr Span kSame = kMilli;

std::optional<Time> RunTimeOf(std::string_view spec) {
  v1::TaskSpec task;
  if (!task.ParseFromArray(spec.data(), static_cast<int>(spec.size())) || !task.has_run_time()) return std::nullopt;
  return task.run_time().seconds() * kSecond + task.run_time().nanos() / 1'000;
}

}  // namespace

absl::Status Moments::Restore(const StoreReader& store) {
  const auto record = GetRecord<records::ClockRecord>(store, Family::kMeta, context_.keys.Clock());
  if (absl::IsNotFound(record.status())) return absl::OkStatus();  // the broker's first start, or its version's
  RETURN_IF_ERROR(record.status());
  context_.clock = {record->boot(), record->base(), record->offset()};
  reckoned_by_ = record->reckoned_by();
  return absl::OkStatus();
}

void Moments::Store() {
  records::ClockRecord record;
  record.set_boot(context_.clock.boot);
  record.set_base(context_.clock.base);
  record.set_offset(context_.clock.offset);
  record.set_reckoned_by(reckoned_by_);
  context_.Put(Family::kMeta, context_.keys.Clock(), record);
}

bool Moments::Look() {
  bytes_limit_ = context_.commit.bytes() + kBytesPerTick;
  reads_limit_ = context_.blocks.reads() + kReadsPerTick;
  if (!looking_by_) {
    looking_by_ = context_.clock.offset;
    lanes_ = timers_.LanesThatWait();
    std::reverse(lanes_.begin(), lanes_.end());
    from_ = {};
  }
  int budget = kTimersPerTick;
  while (!lanes_.empty()) {
    Lane* lane = context_.state.FindLane(lanes_.back());
    if (lane != nullptr && !LookAtLane(lane, &budget)) return false;
    lanes_.pop_back();
    from_ = {};
  }
  reckoned_by_ = *std::exchange(looking_by_, std::nullopt);
  Store();
  return reckoned_by_ == context_.clock.offset;
}

bool Moments::LookAtLane(Lane* lane, int* budget) {
  const LaneId id = lane->id;
  std::vector<TimerRun> runs;
  bool more = false;
  int tasks = 0;
  const TimerPosition from = std::max(from_, lane->due_cursor());
  absl::Status status =
      context_.commit.Scan(Family::kIndex, context_.keys.Timer(id, from.due, TaskId(from.task.value() + 1)),
                           context_.keys.PastLane('T', id), [&](std::string_view key, std::string_view value) {
                             if (tasks >= *budget) {
                               more = true;
                               return false;
                             }
                             const TimerKey timer = ParseTimerKey(key);
                             TimerRun run{{timer.due, timer.task}, 1, TimerKind::kScheduled};
                             auto body = OpenValue(key, value);
                             // A damaged one is reported when it is due.
                             if (!body.ok() || !DecodeTimer(*body, &run.count, &run.kind)) return true;
                             tasks += static_cast<int>(run.count);
                             runs.push_back(run);
                             return true;
                           });
  if (!status.ok()) context_.Unreadable(status, "timers");
  *budget -= tasks;
  for (const TimerRun& run : runs) {
    // A run's tasks lie in one block.
    if (context_.commit.bytes() > bytes_limit_ || context_.blocks.reads() > reads_limit_) return false;
    from_ = {run.position.due, TaskId(run.position.task.value() + run.count - 1)};
    if (run.kind == TimerKind::kReturned || run.kind == TimerKind::kBlocked) continue;
    for (uint32_t i = 0; i < run.count; ++i) LookAt(TaskId(run.position.task.value() + i));
  }
  return !more;
}

void Moments::LookAt(TaskId task) {
  if (context_.state.FindLease(task) != nullptr) return;
  auto stored = lifecycle_.Load(task);
  if (!stored.ok() || stored->block == nullptr || stored->blocked() || stored->parked()) return;
  const std::optional<Time> run_time = RunTimeOf(stored->spec());
  if (!run_time) return;
  const Time before = stored->record ? Time{stored->record->run_time()} : stored->extras().run_time;
  const Time due = *run_time - *looking_by_;
  if (std::abs(due - before) <= kSame) return;
  // One that failed waits for a span, unless it was given a run_time since.
  const bool retryable = stored->record && static_cast<State>(stored->record->state()) == State::kRetryable;
  if (retryable && std::abs(*run_time - reckoned_by_ - before) > kSame) return;
  // All that it is stays, and what was reckoned from its start moves along.
  const SlotExtras& extras = stored->extras();
  NewTask same;
  same.terms() = extras;
  same.priority = stored->priority;
  same.spec = stored->spec();
  same.type = context_.state.TypeName(stored->type);
  same.group = FindGroup(same.spec);
  if (extras.expire_time != kNever) same.expire_time += due - before;
  Lifecycle::TaskChange change;
  change.unique_key = extras.unique_key;
  change.task = &same;
  change.place = {context_.state.FindQueue(stored->lane.queue), stored->type, stored->lane, stored->group};
  change.run_time = due;
  // NotFound: its queue was purged.
  (void)lifecycle_.Change(*stored, change);
}

std::string Moments::DebugState() const {
  return context_.clock.offset == 0 && reckoned_by_ == 0
             ? ""
             : fmt::format("clock offset={} reckoned_by={}\n", context_.clock.offset, reckoned_by_);
}

}  // namespace penstock::broker
