#include "broker/core/events/emitter.h"

#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/last_attempt.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::events {

void Emitter::Add(const QueueState& queue, const TaskEnd& end, const records::TaskRecord* record) {
  const EventSettings& settings = queue.settings.events;
  if (!settings.Selects(end.state) || IsEventType(end.type)) return;

  CloudEvent event;
  // A redriven task ends more than once, so its ID is not enough.
  event.id = fmt::format("{}-{}-{}", end.task.ToString(), context_.epoch, ++emitted_);
  event.wall_time = context_.WallNow();
  event.queue = queue.name;
  event.end = end;
  event.include_result = settings.include_result;
  if (end.state == State::kCancelled) event.cancel_reason = record->cancel_reason();
  if (end.state == State::kDead) {
    const records::AttemptRecord last = ReadLastAttempt(context_, end.task, *record);
    event.error_type = last.error_type();
    event.error_message = last.error_message();
  }

  v1::TaskSpec spec;
  spec.set_queue(settings.queue);
  spec.set_type(std::string(EventType(end.state)));
  spec.set_content_type(std::string(kContentType));
  spec.set_payload(ToJson(event));
  pending_.push_back({settings.queue, EventType(end.state), spec.SerializeAsString()});
}

void Emitter::Flush(Enqueuer& enqueuer) {
  for (const Pending& event : pending_) {
    NewTask task;
    task.queue = event.queue;
    task.type = event.type;
    task.spec = event.spec;
    enqueuer.AddEvent(task);
  }
  pending_.clear();
  enqueuer.CloseBlock();
}

}  // namespace penstock::broker::events
