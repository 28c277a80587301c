#include "broker/api/workflows/validate.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "broker/api/tasks/convert.h"
#include "broker/core/flows/graph.h"
#include "broker/model/workflow.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::workflows {
namespace {

constexpr size_t kMaxNameBytes = 256;

absl::Status CheckReferences(const FieldPath& at, const v1::WorkflowStep& step) {
  RETURN_IF_ERROR(CheckCount(FieldPath(at, "depends_on"), step.depends_on_size(), flows::kMaxSteps));
  for (int i = 0; i < step.depends_on_size(); ++i) {
    RETURN_IF_ERROR(CheckSize(FieldPath(at, "depends_on", i), step.depends_on(i), 1, kMaxNameBytes));
  }
  RETURN_IF_ERROR(CheckCount(FieldPath(at, "files_from"), step.files_from_size(), flows::kMaxSteps));
  for (int i = 0; i < step.files_from_size(); ++i) {
    RETURN_IF_ERROR(CheckSize(FieldPath(at, "files_from", i), step.files_from(i), 1, kMaxNameBytes));
  }
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "input"), step.input(), 0, kMaxNameBytes));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "for_each"), step.for_each(), 0, kMaxNameBytes));
  const FieldPath inputs(at, "inputs");
  RETURN_IF_ERROR(CheckCount(inputs, step.inputs().size(), flows::kMaxSteps));
  for (const auto& [name, source] : step.inputs()) {
    if (name.empty() || source.empty() || std::max(name.size(), source.size()) > kMaxNameBytes) {
      return BadField(inputs, fmt::format("field names and sources must be 1 to {} bytes", kMaxNameBytes));
    }
  }
  return absl::OkStatus();
}

// Validates one spec. It is not reusable after an error.
class Validator {
 public:
  Validator(const ApiLimits& limits, Time now) : limits_(limits), now_(now) {}

  absl::Status Graph(const FieldPath& spec_at, const v1::TaskSpec& spec) {
    for (const std::string_view name : {"type", "worker_labels", "run_timeout", "retry_policy"}) {
      if (IsSet(spec, name)) {
        return BadField(FieldPath(spec_at, name), "cannot be combined with workflow; set it on a step instead");
      }
    }
    const FieldPath at(spec_at, "workflow");
    const v1::Workflow& workflow = spec.workflow();
    RETURN_IF_ERROR(Limits(at, workflow));
    ancestors_.push_back({QueueOf(spec), spec.key()});
    for (int i = 0; i < workflow.steps_size(); ++i) RETURN_IF_ERROR(Step(FieldPath(at, "steps", i), workflow.steps(i)));
    ancestors_.pop_back();
    return flows::Graph::Compile(workflow, at.ToString()).status();
  }

  absl::Status Child(const FieldPath& at, const v1::TaskSpec& spec) {
    const std::string_view queue = QueueOf(spec);
    RETURN_IF_ERROR(Queue(FieldPath(at, "queue"), queue));
    if (spec.has_unique_key()) {
      return BadField(FieldPath(at, "unique_key"), "is not allowed on a child; set it on the workflow instead");
    }
    if (spec.has_cache()) {
      return BadField(FieldPath(at, "cache"), "is not allowed on a child; set it on the workflow instead");
    }
    RETURN_IF_ERROR(CheckTaskOptions(at, spec, limits_, now_));
    for (const Ancestor& ancestor : ancestors_) {
      if (spec.key().empty() || ancestor.key != spec.key() || ancestor.queue != queue) continue;
      return BadField(FieldPath(at, "key"),
                      fmt::format("would deadlock, because an ancestor holds this FIFO key in queue {} until its "
                                  "children have ended; omit the key, or use another key or queue",
                                  queue));
    }
    return spec.has_workflow() ? Graph(at, spec) : CheckName(FieldPath(at, "type"), spec.type(), limits_.name);
  }

 private:
  struct Ancestor {
    std::string_view queue;
    std::string_view key;
  };

  std::string_view QueueOf(const v1::TaskSpec& spec) const {
    return spec.queue().empty() && !ancestors_.empty() ? ancestors_.back().queue : std::string_view(spec.queue());
  }

  absl::Status Limits(const FieldPath& at, const v1::Workflow& workflow) const {
    if (ancestors_.size() >= flows::kMaxDepth) {
      return BadField(at, fmt::format("workflows can be nested at most {} levels deep", flows::kMaxDepth));
    }
    RETURN_IF_ERROR(CheckName(FieldPath(at, "name"), workflow.name(), limits_.name));
    RETURN_IF_ERROR(CheckCount(FieldPath(at, "steps"), workflow.steps_size(), flows::kMaxSteps));
    if (ancestors_.empty() && workflow.ByteSizeLong() > flows::kMaxGraphBytes) {
      return BadField(at, fmt::format("must be at most {} bytes, got {}; pass large data as the workflow's input",
                                      flows::kMaxGraphBytes, workflow.ByteSizeLong()));
    }
    return CheckSize(FieldPath(at, "output"), workflow.output(), 0, kMaxNameBytes);
  }

  absl::Status Queue(const FieldPath& field, std::string_view queue) const {
    RETURN_IF_ERROR(CheckName(field, queue, limits_.name));
    if (!limits_.placement.divided() || limits_.placement.Of(queue) == limits_.partition) return absl::OkStatus();
    const std::string parent =
        ancestors_.empty() ? "the parent task" : fmt::format("the workflow's queue {}", ancestors_.front().queue);
    return BadField(field, fmt::format("{} is in partition {}, but {} is in partition {}; keep all queues of a "
                                       "workflow in one partition (cluster.partitions)",
                                       queue, limits_.placement.Of(queue), parent, limits_.partition));
  }

  absl::Status Step(const FieldPath& at, const v1::WorkflowStep& step) {
    RETURN_IF_ERROR(CheckStepName(FieldPath(at, "name"), step.name()));
    RETURN_IF_ERROR(CheckReferences(at, step));
    RETURN_IF_ERROR(CheckEnum(FieldPath(at, "when"), v1::WorkflowStep::When_IsValid, step.when(),
                              "not a valid condition; expected success, failure or always"));
    RETURN_IF_ERROR(CheckNumber(FieldPath(at, "max_failures"), step.max_failures(), 0, flows::kMaxChildren));
    RETURN_IF_ERROR(CheckSpan(FieldPath(at, "timeout"), step.timeout(), 0, limits_.start_max).status());
    switch (step.action_case()) {
      case v1::WorkflowStep::kTask:
        return Child(FieldPath(at, "task"), step.task());
      case v1::WorkflowStep::kSignal:
        return CheckSignalName(FieldPath(at, "signal"), step.signal());
      case v1::WorkflowStep::kSleep:
        return CheckSpan(FieldPath(at, "sleep"), step.sleep(), 0, limits_.start_max).status();
      case v1::WorkflowStep::ACTION_NOT_SET:
        break;
    }
    return BadField(at, "requires one of task, signal and sleep");
  }

  const ApiLimits& limits_;
  const Time now_;
  std::vector<Ancestor> ancestors_;  // the enclosing graphs, outermost first
};

}  // namespace

absl::Status CheckSignalName(const FieldPath& field, std::string_view name) {
  RETURN_IF_ERROR(CheckSize(field, name, 1, kMaxNameBytes));
  if (std::none_of(name.begin(), name.end(), absl::ascii_iscntrl)) return absl::OkStatus();
  return BadField(field, "must not contain control characters");
}

absl::Status CheckStepName(const FieldPath& field, std::string_view name) {
  if (name.starts_with('$')) return BadField(field, "must not start with '$', which marks sources such as $input");
  return CheckSignalName(field, name);
}

absl::Status CheckGraph(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now) {
  return Validator(limits, now).Graph(at, spec);
}

absl::Status CheckChild(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now) {
  return Validator(limits, now).Child(at, spec);
}

}  // namespace penstock::broker::workflows
