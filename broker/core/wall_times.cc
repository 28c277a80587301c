#include "broker/core/wall_times.h"

#include <algorithm>
#include <memory>
#include <variant>
#include <vector>

namespace penstock::broker {
namespace {

void ToPartitionTime(Span offset, NewTask* task) {
  // 0 is no time; one before 1970 is past, as 1 is.
  if (task->run_time != 0) task->run_time = std::max<Time>(task->run_time - offset, 1);
  if (task->expire_time != kNever) task->expire_time -= offset;
}

void ToPartitionTime(Span offset, SessionInput* input) {
  for (TaskOutcome& outcome : input->outcomes) {
    if (outcome.enqueue == nullptr) continue;
    // Their texts belong to whoever owns the first list.
    struct Moved {
      std::shared_ptr<const std::vector<NewTask>> from;
      std::vector<NewTask> tasks;
    };
    auto moved = std::make_shared<Moved>(Moved{outcome.enqueue, *outcome.enqueue});
    for (NewTask& task : moved->tasks) ToPartitionTime(offset, &task);
    outcome.enqueue = {moved, &moved->tasks};
  }
}

// Adds the offset to every time that it is shown. 0 and kNever are none.
class Shifter {
 public:
  explicit Shifter(Span offset) : offset_(offset) {}

  void operator()(std::monostate&) const {}
  void operator()(EnqueueReply&) const {}
  void operator()(CancelReply&) const {}
  void operator()(MoveReply&) const {}
  void operator()(erasure::EraseReply&) const {}
  void operator()(LanesReply&) const {}
  void operator()(DeadTasksReply&) const {}
  void operator()(CoolingsReply&) const {}
  void operator()(stats::Sample&) const {}
  void operator()(QueueSamplesReply&) const {}
  void operator()(demand::Count&) const {}
  void operator()(groups::Scan&) const {}
  void operator()(WorkflowReply&) const {}
  void operator()(result_cache::CachedResult&) const {}
  void operator()(result_cache::InvalidateReply&) const {}
  void operator()(cursors::Page&) const {}
  void operator()(uids::RecordsReply&) const {}
  void operator()(output::EmitReply&) const {}
  void operator()(output::FollowReply& reply) const { Shift(&reply.snapshot); }
  void operator()(pull::ReceiptsReply&) const {}
  void operator()(pull::PollReply& reply) const {
    for (pull::LeasedTask& task : reply.tasks) {
      Shift(&task.delivery.create_time);
      Shift(&task.deadline);
      Shift(&task.first_receive_time);
    }
  }
  void operator()(pull::ReportReply& reply) const {
    for (pull::ReportReply::Extended& lease : reply.extended) Shift(&lease.deadline);
  }
  void operator()(TaskReply& reply) const { Shift(&reply.snapshot); }
  void operator()(RetryReply& reply) const { Shift(&reply.run_time); }
  void operator()(UpdateReply& reply) const { Shift(&reply.run_time); }
  void operator()(ExplainReply& reply) const {
    for (WaitReason& reason : reply.reasons) Shift(&reason.until);
  }
  void operator()(ResolveKeyReply&) const {}
  void operator()(ListByKeyReply& reply) const {
    for (TaskSnapshot& task : reply.tasks) Shift(&task);
  }
  void operator()(RunningReply& reply) const {
    for (TaskSnapshot& task : reply.tasks) Shift(&task);
  }
  void operator()(RecentBlocksReply& reply) const {
    for (TaskSnapshot& task : reply.running) Shift(&task);
  }
  void operator()(QueueReply& reply) const { Shift(&reply.queue); }
  void operator()(KeysReply& reply) const {
    for (KeyView& key : reply.keys) {
      Shift(&key.due);
      if (key.pause) Shift(&key.pause->until);
    }
  }
  void operator()(StatusReply& reply) const {
    for (QueueView& queue : reply.queues) Shift(&queue);
    for (WorkerView& worker : reply.workers) Shift(&worker.connect_time);
  }
  void operator()(ScheduleReply& reply) const { Shift(&reply.schedule); }
  void operator()(SchedulesReply& reply) const {
    for (ScheduleView& schedule : reply.schedules) Shift(&schedule);
  }
  void operator()(ThrottleReply& reply) const { Shift(&reply.throttle); }
  void operator()(ThrottlesReply& reply) const {
    for (ThrottleView& throttle : reply.throttles) Shift(&throttle);
  }

  void Shift(Time* time) const {
    if (*time != 0 && *time != kNever) *time += offset_;
  }
  void Shift(TaskSnapshot* task) const {
    Shift(&task->start_time);
    Shift(&task->progress_time);
    Shift(&task->end_time);
  }

 private:
  void Shift(QueueView* queue) const {
    Shift(&queue->create_time);
    Shift(&queue->oldest_available);
    for (PauseView& pause : queue->pauses) Shift(&pause.until);
  }
  void Shift(ScheduleView* schedule) const {
    Shift(&schedule->create_time);
    Shift(&schedule->update_time);
    Shift(&schedule->error_time);
  }
  void Shift(ThrottleView* throttle) const {
    Shift(&throttle->create_time);
    Shift(&throttle->update_time);
    for (MeterView& meter : throttle->meters) Shift(&meter.opens);
  }

  const Span offset_;
};

}  // namespace

void ToPartitionTime(Span offset, Command* command) {
  if (auto* enqueue = std::get_if<EnqueueCommand>(command)) {
    for (NewTask& task : enqueue->tasks) ToPartitionTime(offset, &task);
    for (EnqueueCommand& next : enqueue->following) {
      for (NewTask& task : next.tasks) ToPartitionTime(offset, &task);
    }
  } else if (auto* update = std::get_if<UpdateTaskCommand>(command)) {
    ToPartitionTime(offset, &update->changed);
  } else if (auto* input = std::get_if<SessionInput>(command)) {
    ToPartitionTime(offset, input);
  } else if (auto* report = std::get_if<pull::ReportCommand>(command); report != nullptr && report->input != nullptr) {
    ToPartitionTime(offset, report->input.get());
  }
}

void ToWallTime(Span offset, Effects* effects) {
  const Shifter shifter(offset);
  for (Reply& reply : effects->replies) std::visit(shifter, reply.value);
  for (SessionMessage& message : effects->session_messages) {
    for (Delivery& delivery : message.deliveries) {
      shifter.Shift(&delivery.create_time);
      delivery.clock_offset = offset;
    }
  }
  for (WatchEvent& event : effects->watch_events) shifter.Shift(&event.snapshot);
  for (TaskEvent& event : effects->task_events) shifter.Shift(&event.time);
}

}  // namespace penstock::broker
