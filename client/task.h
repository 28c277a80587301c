#ifndef PENSTOCK_CLIENT_TASK_H_
#define PENSTOCK_CLIENT_TASK_H_

// What a service says of a task, and is told of it. Fields, defaults and limits: proto/penstock/v1/task.proto.

#include <cstdint>
#include <iosfwd>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/cache/types.h"
#include "client/files/file.h"
#include "common/task_id.h"

namespace penstock {

// A template, so that an application's own operator takes precedence.
template <class Traits>
std::basic_ostream<char, Traits>& operator<<(std::basic_ostream<char, Traits>& out, TaskId id) {
  return out << id.ToString();
}

// What becomes of a task whose unique key another one has.
enum class UniqueConflict {
  kKeep,      // it is not enqueued
  kReplace,   // the one that is there, if no worker has had it, becomes what this one is
  kDebounce,  // the same, and runs when this one was to run
};

// How the wait after a failed attempt grows: initial_backoff times multiplier^(n-1), times n, or not at all.
enum class BackoffKind { kExponential, kLinear, kFixed };

// A step's result or a signal's value.
struct StepValue {
  std::string data = {};
  std::string content_type = {};
};

// A signal that an enqueue carries. EncodeValue converts a C++ value.
struct TaskSignal {
  std::string name = {};
  StepValue value = {};
};

// Everything about a task but its queue, type and payload. What is not set is the queue's or the broker's default.
struct EnqueueOptions {
  std::string unique_key = {};        // deduplicates within a queue, type and group
  absl::Duration unique_window = {};  // 0: until the task is finished
  bool unique_while_waiting = false;  // until a worker gets it
  UniqueConflict unique_conflict = UniqueConflict::kKeep;
  std::string key = {};                                 // tasks of a key run one at a time and in order
  std::string group = {};                               // groups share the queue's worker time
  uint32_t cost = 1;                                    // what it counts for in throttles; at most 1,000
  int max_attempts = 0;                                 // runs in all; 0: the queue's (20)
  std::optional<int> priority = {};                     // 0 to 9, 9 most urgent; default 5
  absl::Duration delay = {};                            // not before this long from now
  std::optional<absl::Time> run_time = {};              // not before; instead of delay
  std::optional<absl::Time> expire_time = {};           // dead if not started by then
  absl::Duration start_within = {};                     // as expire_time, from when it is first due; 0: none
  absl::Duration life_timeout = {};                     // all attempts and waits together, from then; 0: none
  absl::Duration run_timeout = {};                      // longest run of one attempt; 0: the queue's (30 min)
  absl::Duration initial_backoff = {};                  // wait after the first failure; 0: the queue's (1 s)
  double backoff_multiplier = 0;                        // 0: the queue's (2)
  absl::Duration max_backoff = {};                      // 0: the queue's (1 h)
  std::optional<double> backoff_jitter = {};            // 0 to 1; default the queue's (1)
  std::optional<BackoffKind> backoff = {};              // default the queue's (exponential)
  std::optional<absl::Duration> result_retention = {};  // default the queue's (24 h)
  std::optional<bool> keep_input = {};  // once completed or cancelled, see Client::RerunTask; default the queue's (no)
  std::map<std::string, std::string> headers = {};
  std::vector<std::string> tags = {};
  std::map<std::string, std::string> worker_labels = {};  // what its worker must have
  std::string content_type = {};           // default application/octet-stream, for messages application/x-protobuf
  std::optional<CacheOptions> cache = {};  // reuses the result of an equal task; see Client::Fetch

  absl::Duration timeout = {};  // of the enqueue call, not of the task (see run_timeout); 0: the client's

  // Amounts by unit, such as {{"tokens", 12'000}}, for the throttles that count that unit.
  std::map<std::string, uint64_t> named_costs = {};
  // Goes to the new task, or to the holder of unique_key. If that completes or dies without reading it, this task is
  // enqueued.
  std::optional<TaskSignal> signal = {};
  // Input files by name. A client uploads them before it enqueues the task. A child or a follow-up task takes only
  // Files, such as those that TaskContext::Attach returns.
  std::map<std::string, FileSource> files = {};
};

struct Workflow;  // client/workflow.h

namespace internal {

// What a TaskDefinition knows about its task, for checks at the enqueue.
struct TaskTraits {
  bool has_definition = false;
  bool needs_input = false;    // the request must come from a graph
  bool binary_result = false;  // the result is binary Protobuf
};

}  // namespace internal

struct NewTask {
  std::string queue = {};
  std::string type = {};
  std::string payload = {};
  EnqueueOptions options = {};
  std::shared_ptr<const Workflow> workflow = {};  // runs in place of a handler; see Workflow::ToTask
  absl::Status payload_status = {};               // why encoding failed; any call that takes the task returns it
  internal::TaskTraits traits = {};
};

template <class Request, class Response>
class TaskDefinition;  // client/typed/task_definition.h

// A task whose result is a Response; see TaskDefinition::With.
template <class Response>
struct TypedTask : NewTask {};

// The position of a child in its workflow.
struct TaskParent {
  TaskId id = {};
  std::string step = {};
  std::optional<uint32_t> index = {};  // in a fan-out
};

struct EnqueueResult {
  TaskId id = {};
  bool duplicate = false;  // nothing was enqueued: `id` holds the same unique key or cache key
  bool replaced = false;   // and has become what this task was to be
  // Present with EnqueueOptions::cache, unless the broker has no cache.
  std::optional<CacheInfo> cache = {};
};

enum class TaskState {
  kUnknown,
  kScheduled,
  kBlocked,
  kAvailable,
  kRunning,
  kRetryable,
  kCompleted,
  kCancelled,
  kDead
};
const char* ToString(TaskState state);

struct TaskAttempt {
  int number = 0;
  std::string worker = {};
  absl::Time start_time = {};
  std::optional<absl::Time> end_time = {};
  std::string outcome = {};  // completed, failed, snoozed, released, lost, cancelled, stopped; empty while it runs
  std::string error_type = {};
  std::string error_message = {};
  std::string error_detail = {};
};

// Why a worker's code cannot continue a durable handler. The workflow keeps its steps, children and signals.
struct WorkflowStop {
  enum class Reason {
    kUnknown = 0,
    kMismatch = 1,     // the replay does not match the stored steps; the broker tries again by itself
    kInvalidStep = 2,  // a step cannot be stored or replayed; the workflow waits for a retry
  };
  Reason reason = Reason::kUnknown;
  std::string step = {};
  std::string message = {};  // the cause and its remedy
  absl::Time time = {};      // when it first stopped since its last progress
};

// A failed attempt of a workflow's step, or of one of the step's children.
struct RetriedStep {
  std::string step = {};
  std::optional<TaskId> task = {};  // the child; absent if the step ran inside the handler
  std::string error_type = {};
  std::string error_message = {};
};

// A task's whole story.
struct TaskInfo {
  TaskId id = {};
  TaskState state = TaskState::kUnknown;
  std::string queue = {};
  std::string type = {};
  int priority = 5;             // in force
  std::string payload = {};     // if it was asked for and is still kept
  std::string checkpoint = {};  // likewise: what its handler saved last for the next attempt
  uint32_t revision = 0;        // grows with every change of the task; for UpdateTask
  // As in EnqueueOptions. A completed or cancelled task keeps its content type and headers only with keep_input.
  std::string content_type = {};
  std::map<std::string, std::string> headers = {};
  std::vector<std::string> tags = {};
  std::string key = {};
  std::string group = {};
  absl::Time create_time = {};                 // when the broker accepted it
  std::optional<absl::Time> run_time = {};     // when it, or its next attempt, is or was due; if that is still kept
  std::optional<absl::Time> end_time = {};     // once it is finished
  std::optional<absl::Time> forget_time = {};  // when the broker forgets it; likewise
  int attempt = 0;                             // begun so far
  int max_attempts = 0;                        // in all; 0: not known any more, for it is completed or cancelled
  std::vector<TaskAttempt> attempts = {};
  double progress_percent = 0;  // of the running attempt, or else of the last one
  std::string progress_text = {};
  std::optional<absl::Duration> remaining = {};  // of the run, if it goes on as it went
  std::string worker = {};                       // while it runs
  std::string result = {};                       // when completed
  std::string result_content_type = {};
  std::string dead_reason = {};  // attempts used up, rejected, expired, dropped, timed out, quarantined, child failed
  std::string waiting_reason = {};  // why nobody runs it, if there is an outward reason
  bool cancel_requested = false;    // and its handler has not ended yet
  std::string cancel_reason = {};   // what CancelTask gave as its reason
  bool stuck = false;               // its attempt was given up, but the handler still holds a slot
  // Payload, headers, checkpoint and result are left out, because the caller lacks the right read-payloads.
  bool withheld = false;
  uint32_t lost_runs = 0;                 // consecutive deliveries that were lost with their worker
  uint32_t crashes = 0;                   // those of them that count towards QueueSettings::max_crashes
  bool is_workflow = false;               // a graph, or a task with durable steps or signals; see Client::GetWorkflow
  std::optional<TaskParent> parent = {};  // the workflow that enqueued this task
  std::string unique_key = {};            // also after the task has released it
  // When the workflow first ran, or was last retried by an operator.
  std::optional<absl::Time> workflow_start_time = {};
  std::string current_step = {};        // the step that the workflow is running or waiting for, or that failed
  std::string previous_step = {};       // between steps: the one that ended last
  std::string dead_letter_source = {};  // the queue from which the task was dead-lettered
  uint64_t output_entries = 0;          // the last position of its output stream
  // As in EnqueueOptions.
  std::map<std::string, uint64_t> named_costs = {};
  // Of a dead or dead-lettered task: the newer task with the same unique key, which prevents a redrive.
  std::optional<TaskId> superseded_by = {};
  std::string release = {};  // to which an unfinished or dead durable handler is pinned
  std::optional<WorkflowStop> stop = {};
  std::vector<File> files = {};                  // the outputs of a completed task; see Client::Download
  std::vector<File> input_files = {};            // kept as long as the payload
  bool snoozed = false;                          // it is retryable because its handler snoozed it
  std::optional<RetriedStep> failing_step = {};  // the first step that is being retried after a failure

  bool finished() const {
    return state == TaskState::kCompleted || state == TaskState::kCancelled || state == TaskState::kDead;
  }
};

// A line that a handler of a task logged.
struct TaskLogLine {
  absl::Time time = {};  // by the worker's clock
  int attempt = 0;       // as in TaskAttempt::number
  std::string text = {};
};

struct TaskLog {
  std::vector<TaskLogLine> lines = {};  // oldest first
  uint64_t last_position = 0;           // ListTaskLogLines with it answers what came later
  bool truncated = false;  // lines were dropped: a broker keeps 64 KiB of a task, if its limits are not changed
};

// A time that is not known exactly: most likely `expected`, and in eight to nine cases of ten from `low` to `high`.
struct TimeEstimate {
  absl::Duration expected = {};  // from now
  absl::Duration low = {};
  absl::Duration high = {};
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TASK_H_
