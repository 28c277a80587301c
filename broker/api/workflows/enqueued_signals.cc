#include "broker/api/workflows/enqueued_signals.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "broker/api/fields.h"
#include "broker/api/workflows/validate.h"
#include "broker/model/workflow.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::workflows {
namespace {

absl::Status CheckEnqueuedSignal(const FieldPath& at, const v1::TaskSpec& spec, const NewTask& task,
                                 const ApiLimits& limits) {
  const v1::TaskSignal& signal = spec.signal();
  RETURN_IF_ERROR(CheckSignalName(FieldPath(at, "name"), signal.name()));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "data"), signal.data(), 0, flows::kMaxSignalBytes));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "content_type"), signal.content_type(), 0, limits.content_type));
  if (spec.has_cache()) return BadField(at, "cannot be combined with cache; omit one of them");
  if (task.has_files && !task.unique_key.empty()) {
    return BadField(at, "cannot be combined with both files and unique_key; send the signal with SignalTask");
  }
  if (task.unique_window != 0 || task.unique_waiting || task.unique_conflict != UniqueConflict::kKeep) {
    return BadField(at, "cannot be combined with a unique key's window, scope or conflict policy; set only the key");
  }
  const auto& steps = spec.workflow().steps();
  const auto waits = [&](const v1::WorkflowStep& step) { return step.signal() == signal.name(); };
  if (spec.has_workflow() && std::none_of(steps.begin(), steps.end(), waits)) {
    return BadField(FieldPath(at, "name"), "must be a signal that a step of the workflow waits for");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ExtractSignals(const FieldPath& field, bool is_list, const v1::TaskSpec* const* specs,
                            const ApiLimits& limits, Sized<EnqueueCommand>* sized) {
  struct Buffers {
    std::shared_ptr<const void> original;
    std::deque<std::string> specs;
  };
  EnqueueCommand& command = sized->command;
  const auto buffers = std::make_shared<Buffers>();
  buffers->original = std::exchange(command.keepalive, buffers);
  for (size_t i = 0; i < command.tasks.size(); ++i) {
    if (!specs[i]->has_signal()) continue;
    const FieldPath task_at = is_list ? field.At(static_cast<int>(i)) : field;
    const FieldPath at(task_at, "signal");
    NewTask& task = command.tasks[i];
    RETURN_IF_ERROR(CheckEnqueuedSignal(at, *specs[i], task, limits));
    v1::TaskSpec stored = *specs[i];
    stored.clear_signal();
    task.spec = buffers->specs.emplace_back(stored.SerializeAsString());
    // The key's holder stores the task with each unread signal.
    if (!task.unique_key.empty() && task.spec.size() > flows::kMaxSignalBytes) {
      return BadField(at, fmt::format("requires a task of at most {} bytes, got {}; use a smaller payload",
                                      flows::kMaxSignalBytes, task.spec.size()));
    }
    const v1::TaskSignal& signal = specs[i]->signal();
    command.signals.push_back({i, signal.name(), signal.data(), signal.content_type()});
    command.content_hash = HashId(fmt::format("{} {} {}", command.content_hash, i, signal.SerializeAsString())).low;
    sized->bytes += sizeof(EnqueuedSignal) + signal.ByteSizeLong() + task.spec.size();
  }
  return absl::OkStatus();
}

absl::Status RejectSignal(const FieldPath& task) {
  return BadField(FieldPath(task, "signal"),
                  "is not allowed in a schedule, a child or a follow-up task; enqueue the task with a client");
}

}  // namespace penstock::broker::workflows
