#include "broker/web/untyped_binary.h"

#include "common/protobuf_compat.h"
#include "common/utf8.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/source_service.pb.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::web {
namespace {

bool HasUntypedBinary(const v1::TaskSpec& task) {
  if (task.content_type().empty() && !IsUtf8(task.payload())) return true;
  for (const auto& step : task.workflow().steps()) {
    if (HasUntypedBinary(step.task())) return true;
  }
  return false;
}

std::optional<std::string> FindInTask(const v1::TaskSpec& task) {
  return HasUntypedBinary(task) ? std::optional(task.queue()) : std::nullopt;
}

std::optional<std::string> FindInTasks(const google::protobuf::RepeatedPtrField<v1::TaskSpec>& tasks) {
  for (const v1::TaskSpec& task : tasks) {
    if (HasUntypedBinary(task)) return task.queue();
  }
  return std::nullopt;
}

}  // namespace

std::optional<std::string> FindUntypedBinary(const google::protobuf::Message& request) {
  if (const auto* one = MessageAs<v1::EnqueueRequest>(&request)) return FindInTask(one->task());
  if (const auto* many = MessageAs<v1::EnqueueManyRequest>(&request)) return FindInTasks(many->tasks());
  if (const auto* advance = MessageAs<v1::AdvanceCursorRequest>(&request)) return FindInTasks(advance->tasks());
  if (const auto* update = MessageAs<v1::UpdateTaskRequest>(&request)) return FindInTask(update->spec());
  if (const auto* create = MessageAs<v1::CreateScheduleRequest>(&request)) return FindInTask(create->schedule().task());
  if (const auto* update = MessageAs<v1::UpdateScheduleRequest>(&request)) return FindInTask(update->task());
  const auto* signal = MessageAs<v1::SignalTaskRequest>(&request);
  if (signal == nullptr || !signal->value().content_type().empty() || IsUtf8(signal->value().data()))
    return std::nullopt;
  return signal->queue();
}

}  // namespace penstock::broker::web
