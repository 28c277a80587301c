#include "broker/api/bulk/covered_children.h"

#include <optional>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// Whether the job will cancel the workflow or an ancestor, and thereby the workflow's children.
absl::StatusOr<bool> Covers(const TaskFilter& filter, TaskReader& reader, std::optional<TaskId> id) {
  while (id) {
    ASSIGN_OR_RETURN(const records::TaskRecord record,
                     GetRecord<records::TaskRecord>(reader.store(), Family::kTasks, reader.keys().TaskRecord(*id)));
    // Its remaining children are cleanup tasks, which another cancellation would not stop.
    if (record.ending()) return false;
    v1::Task workflow;
    RETURN_IF_ERROR(reader.ReadStored(*id, filter.parts(), &workflow));
    // The store shows a running task as available.
    const bool state_is_sure = workflow.state() != v1::TASK_STATE_AVAILABLE || filter.Wants(v1::TASK_STATE_RUNNING);
    ASSIGN_OR_RETURN(const bool fits, filter.Fits(workflow, &reader));
    if (fits && state_is_sure && workflow.spec().queue() == filter.queue()) return true;
    id = TaskId::Parse(workflow.spec().parent().task_id());
  }
  return false;
}

}  // namespace

absl::Status RemoveCoveredChildren(const TaskFilter& filter, TaskReader& reader, std::vector<v1::Task>* tasks) {
  absl::flat_hash_map<std::string, bool> covered;  // by parent
  for (const v1::Task& task : *tasks) {
    const std::string& parent = task.spec().parent().task_id();
    if (covered.contains(parent)) continue;
    const absl::StatusOr<bool> covers = Covers(filter, reader, TaskId::Parse(parent));
    // The job cannot find an ancestor that is gone or corrupt.
    if (!absl::IsNotFound(covers.status()) && !absl::IsDataLoss(covers.status())) RETURN_IF_ERROR(covers.status());
    covered[parent] = covers.value_or(false);
  }
  std::erase_if(*tasks, [&](const v1::Task& task) { return covered[task.spec().parent().task_id()]; });
  return absl::OkStatus();
}

}  // namespace penstock::broker
