#ifndef PENSTOCK_CLIENT_WORKFLOW_H_
#define PENSTOCK_CLIENT_WORKFLOW_H_

// Workflow graphs and their progress. See client/docs/cpp-workflows.md, and proto/penstock/v1/task.proto for limits.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/time/time.h"
#include "client/task.h"
#include "client/typed/codec.h"

namespace penstock {

// Whether a step runs once its dependencies have ended: if all succeeded, if any failed, or in both cases.
enum class StepCondition { kSuccess = 1, kFailure = 2, kAlways = 3 };

// A source is "$input", "$input.FIELD", "$error", "$item", or the name of a step, which then becomes a dependency.
struct StepOptions {
  std::vector<std::string> depends_on = {};
  std::string for_each = {};                       // the source of a JSON array; enqueues one task per element
  std::string input = {};                          // the source of the payload
  std::map<std::string, std::string> inputs = {};  // fields to add to a JSON payload, with their sources
  StepCondition when = StepCondition::kSuccess;
  bool allow_failure = false;  // a failure counts as a null result
  uint32_t max_failures = 0;   // with for_each: how many tasks may fail
  // The step's tasks get the outputs of these steps as input files, or the workflow's inputs for "$input".
  std::vector<std::string> files_from = {};
};

struct SignalOptions {
  std::string signal = {};  // default: the name of the step
  absl::Duration timeout = absl::InfiniteDuration();
};

struct WorkflowStep {
  std::string name = {};
  std::variant<NewTask, SignalOptions, absl::Duration> action = {};  // a child, a wait for a signal, or a sleep
  StepOptions options = {};
};

// A directed acyclic graph of steps. The broker rejects cycles and unknown steps before it stores anything.
//
//   penstock::Workflow flow{.name = "report"};
//   flow.Add("fetch", {.type = "report.fetch"}, {.input = "$input"});
//   flow.Add("render", {.type = "report.render"}, {.inputs = {{"rows", "fetch"}}});
//   client->Enqueue(flow.ToTask("reports", R"({"day": "2027-01-31"})"));
struct Workflow {
  std::string name = {};  // serves as the task's type
  std::vector<WorkflowStep> steps = {};
  std::string output = {};  // the step that provides the result; default: the last one that runs on success
  bool fail_fast = false;   // the first failure cancels the other steps

  // A task without a queue inherits the workflow's.
  Workflow& Add(std::string step, NewTask task, StepOptions options = {}) {
    steps.push_back({std::move(step), std::move(task), std::move(options)});
    return *this;
  }
  // The step fails if the signal times out.
  Workflow& AddSignal(std::string step, SignalOptions wait = {}, StepOptions options = {}) {
    steps.push_back({std::move(step), std::move(wait), std::move(options)});
    return *this;
  }
  Workflow& AddSleep(std::string step, absl::Duration duration, StepOptions options = {}) {
    steps.push_back({std::move(step), duration, std::move(options)});
    return *this;
  }

  // A task that runs a copy of this graph. Enqueue it, schedule it, or make it a step of another workflow.
  NewTask ToTask(std::string queue = {}, std::string input = {}, EnqueueOptions options = {}) const {
    return {std::move(queue), name, std::move(input), std::move(options), std::make_shared<const Workflow>(*this)};
  }
  // Encodes the input with its ValueCodec.
  template <internal::NeedsEncoding Input>
  NewTask ToTask(std::string queue, const Input& input, EnqueueOptions options = {}) const {
    return internal::WithPayload(ToTask(std::move(queue), std::string(), std::move(options)), input);
  }
  // Takes the queue, input and options from TaskDefinition::With. The definition's type must be the graph's name.
  template <class Response>
  TypedTask<Response> ToTask(TypedTask<Response> task) const {
    task.workflow = std::make_shared<const Workflow>(*this);
    return task;
  }
};

enum class StepKind { kUnknown, kRun, kSleep, kSignal, kCall, kMap, kCallback, kSelect, kDefer };
enum class StepState { kUnknown, kPending, kRunning, kCompleted, kFailed, kSkipped, kCancelled };

// A step's result or a signal's value; see Client::GetWorkflowWithValues.
struct StepValueView {
  // How much of the value `data` contains.
  enum class Extent {
    kUnknown,
    kComplete,
    kPreview,      // its start; request the step by name for the rest
    kTruncated,    // its start; the finished workflow has not retained the rest
    kNotRetained,  // nothing
    kWithheld,     // nothing, because the caller lacks the read-payloads permission
  };
  Extent extent = Extent::kUnknown;
  std::string data = {};
  std::string content_type = {};
  uint32_t size = 0;  // of the whole value in bytes; 0 if unknown
};

struct StepInfo {
  std::string name = {};
  StepKind kind = StepKind::kUnknown;
  StepState state = StepState::kUnknown;
  std::optional<absl::Time> start_time = {};
  std::optional<absl::Time> end_time = {};
  std::optional<absl::Time> wake_time = {};  // when a sleep ends or a signal times out
  std::vector<std::string> depends_on = {};
  std::optional<TaskId> task = {};  // the child, or the first failed child of a fan-out
  std::string type = {};            // of the children, or the name of the signal
  std::string error_type = {};
  std::string error_message = {};
  bool timed_out = false;
  std::string sender = {};  // of the signal
  // The children of a fan-out. `sealed`: all of them have been enqueued.
  uint32_t children = 0;
  uint32_t completed = 0;
  uint32_t failed = 0;
  bool sealed = false;
  std::string winner = {};  // the case that ended a select
  uint32_t attempts = 0;    // the failed attempts of a step that has its own retry policy
  bool handled = false;     // the handler continued after the step's failure, so the failure is final
  // Absent for an unfinished step, a sleep, a timeout or a fan-out.
  std::optional<StepValueView> value = {};
  uint32_t retrying = 0;  // children that are being retried after a failure; 1 for such a step of the handler
  std::optional<RetriedStep> last_failure = {};  // a recent one of those failures
};

struct WorkflowInfo {
  struct UnreadSignal {
    std::string name = {};
    std::string sender = {};
    absl::Time send_time = {};
    std::optional<StepValueView> value = {};
  };

  std::vector<StepInfo> steps = {};
  bool graph = false;  // false: a durable handler
  std::vector<UnreadSignal> unread_signals = {};
  std::optional<TaskState> ending = {};  // the task's state once its children have ended, if already decided
};

// The recipient of a signal: a task, or the holder of a unique key.
struct UniqueKeyHolder {
  std::string queue = {};
  std::string unique_key = {};
  // Needed if tasks of several types or groups have the key.
  std::string type = {};                  // empty: any
  std::optional<std::string> group = {};  // absent: any; empty: none
};
using SignalTarget = std::variant<TaskId, UniqueKeyHolder>;

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_WORKFLOW_H_
