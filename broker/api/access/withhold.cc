#include "broker/api/access/withhold.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/protobuf_compat.h"
#include "penstock/v1/file_service.pb.h"
#include "penstock/v1/output_service.pb.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;

// A step of a graph is visible only if the graph is, and the step's own queue allows it too.
void WithholdSpec(absl::FunctionRef<bool(const std::string& queue)> allowed, bool visible, v1::TaskSpec* spec) {
  if (!visible) {
    spec->clear_payload();
    spec->clear_headers();
    spec->clear_files();
    if (spec->has_signal()) spec->mutable_signal()->clear_data();
    if (spec->has_cache()) spec->mutable_cache()->clear_effective_key();  // may be a hash of the payload
  }
  if (!spec->has_workflow()) return;
  for (v1::WorkflowStep& step : *spec->mutable_workflow()->mutable_steps()) {
    const std::string& queue = step.task().queue();
    if (step.has_task()) WithholdSpec(allowed, visible && (queue.empty() || allowed(queue)), step.mutable_task());
  }
}

void WithholdValue(absl::FunctionRef<bool(const std::string& queue)> allowed, v1::ValueView* value) {
  if (std::all_of(value->queues().begin(), value->queues().end(), allowed)) return;
  value->set_extent(v1::ValueView::EXTENT_WITHHELD);
  value->clear_data();
  value->clear_content_type();
  value->clear_size();
}

void WithholdPayloadsUnless(absl::FunctionRef<bool(const std::string& queue)> allowed, Message* message) {
  if (auto* task = MessageAs<v1::Task>(message); task != nullptr && !allowed(task->spec().queue())) {
    task->clear_result();
    task->clear_checkpoint();
    task->clear_files();
    task->set_withheld(true);
  } else if (auto* spec = MessageAs<v1::TaskSpec>(message)) {
    return WithholdSpec(allowed, allowed(spec->queue()), spec);
  } else if (auto* value = MessageAs<v1::ValueView>(message)) {
    return WithholdValue(allowed, value);
  } else if (auto* filter = MessageAs<v1::TaskFilter>(message)) {
    if (!filter->where().empty() && !allowed(filter->queue())) filter->set_where("(withheld)");
    if (filter->search_payloads() && !allowed(filter->queue())) filter->set_text("(withheld)");
  }
  const google::protobuf::Reflection& reflection = *message->GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(*message, &fields);
  for (const google::protobuf::FieldDescriptor* field : fields) {
    if (field->message_type() == nullptr || field->is_map()) continue;
    if (!field->is_repeated()) {
      WithholdPayloadsUnless(allowed, reflection.MutableMessage(message, field));
      continue;
    }
    for (int i = 0; i < reflection.FieldSize(*message, field); ++i) {
      WithholdPayloadsUnless(allowed, reflection.MutableRepeatedMessage(message, field, i));
    }
  }
}

// Null unless the response belongs to a wait or a watch.
const v1::Task* AwaitedTask(Message* response) {
  if (const auto* wait = MessageAs<v1::WaitTaskResponse>(response)) return &wait->task();
  if (const auto* watch = MessageAs<v1::WatchTaskResponse>(response)) return &watch->task();
  return nullptr;
}

}  // namespace

const std::string& QueueOfOutcome(const v1::Task& task) {
  const bool failed_elsewhere = task.state() == v1::TASK_STATE_DEAD && !task.dead_letter_source().empty();
  return failed_elsewhere ? task.dead_letter_source() : task.spec().queue();
}

absl::Status WithholdPayloads(const Pass* pass, std::string_view queue, Message* response) {
  if (Allows(pass, Right::kReadPayloads, kAllQueues)) return absl::OkStatus();
  if (MessageAs<v1::WaitTasksResponse>(response) != nullptr) return absl::OkStatus();  // WaitTasks checks each task
  if (const auto* stream = MessageAs<v1::StreamOutputResponse>(response)) {
    // StreamOutput checks the task's queue itself. A caller without read-payloads there is the task's producer.
    if (!stream->has_task() || !Allows(pass, Right::kReadPayloads, stream->task().spec().queue())) {
      return absl::OkStatus();
    }
  }
  // A dead letter is shown as it failed, without the attempts and the result in its dead-letter queue.
  if (const v1::Task* task = AwaitedTask(response); task != nullptr && QueueOfOutcome(*task) != task->spec().queue()) {
    if (Allows(pass, Right::kReadPayloads, QueueOfOutcome(*task))) return absl::OkStatus();
    if (Allows(pass, Right::kRead, QueueOfOutcome(*task))) {
      WithholdAllPayloads(response);
      return absl::OkStatus();
    }
  }
  const auto* field = response->GetDescriptor()->FindFieldByName("task");
  if (field != nullptr && field->message_type() == v1::Task::descriptor()) {
    v1::TaskSpec& spec =
        *MessageAs<v1::Task>(response->GetReflection()->MutableMessage(response, field))->mutable_spec();
    // Of a task without a retention nothing is left when its end is told.
    if (spec.queue().empty()) spec.set_queue(std::string(queue));
    if (!pass->grant.Allows(Right::kRead, spec.queue()))
      return pass->grant.Lacks(Right::kRead, "the queue of this task");
  }
  WithholdPayloadsUnless([pass](const std::string& name) { return Allows(pass, Right::kReadPayloads, name); },
                         response);
  return absl::OkStatus();
}

void WithholdAllPayloads(Message* message) {
  if (auto* signal = MessageAs<v1::SignalTaskRequest>(message)) signal->clear_value();
  // Whoever knows the ID of a file can read it.
  if (auto* upload = MessageAs<v1::UploadFileRequest>(message)) {
    upload->clear_data();
    upload->clear_file_id();
    upload->clear_sha256();
  }
  if (auto* aborted = MessageAs<v1::AbortUploadRequest>(message)) aborted->clear_file_id();
  if (auto* attach = MessageAs<v1::AttachFileRequest>(message)) attach->clear_file();
  if (auto* read = MessageAs<v1::ReadFileRequest>(message)) read->clear_file_id();
  WithholdPayloadsUnless([](const std::string&) { return false; }, message);
}

}  // namespace penstock::broker
