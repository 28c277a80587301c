#include "broker/api/access/withhold.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::DynamicCastToGenerated;
using google::protobuf::Message;

void WithholdPayloadsUnless(absl::FunctionRef<bool(const std::string& queue)> allowed, Message* message) {
  if (auto* task = DynamicCastToGenerated<v1::Task>(message); task != nullptr && !allowed(task->spec().queue())) {
    task->clear_result();
    task->clear_checkpoint();
    task->set_withheld(true);
  } else if (auto* spec = DynamicCastToGenerated<v1::TaskSpec>(message); spec != nullptr && !allowed(spec->queue())) {
    spec->clear_payload();
    spec->clear_headers();
  } else if (auto* filter = DynamicCastToGenerated<v1::TaskFilter>(message)) {
    if (!filter->where().empty() && !allowed(filter->queue())) filter->set_where("(withheld)");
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

template <class Items, class Keep>
void KeepItems(Items* items, Keep keep) {
  items->erase(std::remove_if(items->begin(), items->end(), [&](auto& item) { return !keep(item); }), items->end());
}

// Who may read some of a worker's queues sees those. Its types and stuck tasks may be of the others.
void WithholdWorkers(const Grant& grant, google::protobuf::RepeatedPtrField<v1::Worker>* workers) {
  KeepItems(workers, [&](v1::Worker& worker) {
    const int all = worker.queues_size();
    KeepItems(worker.mutable_queues(), [&](const std::string& queue) { return grant.Allows(Right::kRead, queue); });
    if (worker.queues_size() < all) {
      worker.clear_types();
      worker.clear_stuck_task_ids();
    }
    return !worker.queues().empty();
  });
}

}  // namespace

absl::Status WithholdPayloads(const Pass* pass, std::string_view queue, Message* response) {
  if (Allows(pass, Right::kReadPayloads, kAllQueues)) return absl::OkStatus();
  const auto* field = response->GetDescriptor()->FindFieldByName("task");
  if (field != nullptr && field->message_type() == v1::Task::descriptor()) {
    v1::TaskSpec& spec =
        *DynamicCastToGenerated<v1::Task>(response->GetReflection()->MutableMessage(response, field))->mutable_spec();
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
  WithholdPayloadsUnless([](const std::string&) { return false; }, message);
}

void WithholdItems(const Pass& pass, Message* response) {
  const auto may_read = [&](std::string_view queue) { return pass.grant.Allows(Right::kRead, queue); };
  if (may_read(kAllQueues)) return;
  if (auto* queues = DynamicCastToGenerated<v1::ListQueuesResponse>(response)) {
    KeepItems(queues->mutable_queues(), [&](const v1::Queue& queue) { return may_read(queue.name()); });
  } else if (auto* schedules = DynamicCastToGenerated<v1::ListSchedulesResponse>(response)) {
    KeepItems(schedules->mutable_schedules(), [&](const v1::Schedule& one) { return may_read(one.task().queue()); });
  } else if (auto* throttles = DynamicCastToGenerated<v1::ListThrottlesResponse>(response)) {
    KeepItems(throttles->mutable_throttles(), [&](const v1::Throttle& one) {
      return !one.queues().empty() && std::all_of(one.queues().begin(), one.queues().end(), may_read);
    });
  } else if (auto* jobs = DynamicCastToGenerated<v1::ListBulkJobsResponse>(response)) {
    KeepItems(jobs->mutable_jobs(), [&](const v1::BulkJob& job) { return may_read(job.spec().filter().queue()); });
  } else if (auto* workers = DynamicCastToGenerated<v1::ListWorkersResponse>(response)) {
    WithholdWorkers(pass.grant, workers->mutable_workers());
  } else if (auto* status = DynamicCastToGenerated<v1::GetStatusResponse>(response)) {
    WithholdWorkers(pass.grant, status->mutable_workers());
  } else if (auto* explained = DynamicCastToGenerated<v1::ExplainTaskResponse>(response)) {
    for (v1::WaitReason& reason : *explained->mutable_reasons()) {
      if (reason.code() == v1::WaitReason::CODE_THROTTLED) reason.clear_task_ids();
    }
  }
}

}  // namespace penstock::broker
