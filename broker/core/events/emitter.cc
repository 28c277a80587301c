#include "broker/core/events/emitter.h"

#include "broker/core/erasure/relations.h"
#include "broker/core/routes/permissions.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/last_attempt.h"
#include "broker/storage/task_records.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::events {
namespace {

absl::StatusOr<v1::TaskSpec> ReadEndedSpec(CoreContext& context, TaskId task, const records::TaskRecord* record) {
  v1::TaskSpec spec;
  if (record != nullptr && record->revision() != 0) {
    ASSIGN_OR_RETURN(const records::SpecRecord changed, ReadSpecRecord(context.commit, context.keys, task));
    RETURN_IF_ERROR(ParseRecord(changed.spec(), &spec));
  } else {
    ASSIGN_OR_RETURN(const auto block, context.blocks.LoadSlot(BlockId(task.block()), task.slot()));
    if (task.slot() >= block->slot_count()) return absl::DataLossError("its block has no such slot");
    RETURN_IF_ERROR(ParseRecord(block->spec(task.slot()), &spec));
  }
  return spec;
}

// Appends them one by one, because the order of a serialized map varies. Baggage is left out: it can hold user
// data, and events often leave the installation.
void AppendTraceHeaders(const v1::TaskSpec& ended, std::string* serialized_spec) {
  for (const char* name : {"traceparent", "tracestate"}) {
    const auto header = ended.headers().find(name);
    if (header == ended.headers().end()) continue;
    v1::TaskSpec part;
    (*part.mutable_headers())[name] = header->second;
    *serialized_spec += part.SerializeAsString();
  }
}

}  // namespace

void Emitter::Add(const QueueState& queue, const TaskEnd& end, const records::TaskRecord* record) {
  const EventSettings& settings = queue.settings.events;
  if (!settings.Selects(end.state) || IsEventType(end.type)) return;
  if (!context_.options.Owns(settings.queue)) return;  // the cluster status reports this setting

  const absl::StatusOr<v1::TaskSpec> ended = ReadEndedSpec(context_, end.task, record);
  if (!ended.ok()) context_.Unreadable(ended.status(), "the spec of task " + end.task.ToString());

  CloudEvent event;
  if (ended.ok()) event.spec = &*ended;
  // A redriven task ends more than once, so its ID is not enough.
  event.id = fmt::format("{}-{}-{}", end.task.ToString(), context_.epoch, ++emitted_);
  if (context_.options.id_salt != 0) event.id += fmt::format("-{:010x}", context_.options.id_salt);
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

  const bool suspended = !routes::CheckEvents(context_.options, queue.name, queue.settings).ok();
  const std::string& target = suspended ? queue.name : settings.queue;
  v1::TaskSpec spec;
  spec.set_queue(target);
  spec.set_type(std::string(EventType(end.state)));
  spec.set_content_type(std::string(kContentType));
  spec.set_payload(ToJson(event));
  if (ended.ok()) {
    spec.set_group(ended->group());
    *spec.mutable_tags() = ended->tags();
  }
  const TaskId parent = ended.ok() ? TaskId::Parse(ended->parent().task_id()).value_or(TaskId()) : TaskId();
  pending_.push_back(
      {target, EventType(end.state), spec.group(), spec.SerializeAsString(), end.task, queue.id, parent, suspended});
  if (ended.ok()) AppendTraceHeaders(*ended, &pending_.back().spec);
}

void Emitter::Flush(Enqueuer& enqueuer) {
  for (const Pending& event : pending_) {
    NewTask task;
    task.queue = event.queue;
    task.type = event.type;
    task.group = event.group;
    task.spec = event.spec;
    if (event.suspended) task.expire_time = context_.now.wall;
    erasure::Relate(context_, event.subject, event.subject_queue, event.subject_parent, enqueuer.AddEvent(task));
  }
  pending_.clear();
  enqueuer.CloseBlock();
}

}  // namespace penstock::broker::events
