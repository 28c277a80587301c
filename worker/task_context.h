#ifndef PENSTOCK_WORKER_TASK_CONTEXT_H_
#define PENSTOCK_WORKER_TASK_CONTEXT_H_

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/enqueue_middleware.h"
#include "client/files/file.h"
#include "client/task.h"
#include "client/workflow.h"
#include "common/task_id.h"
#include "worker/steps/codec.h"
#include "worker/steps/exceptions.h"
#include "worker/steps/map.h"
#include "worker/steps/options.h"
#include "worker/steps/select.h"
#include "worker/steps/status.h"

namespace google::protobuf {
class MessageLite;
}

namespace penstock {

struct FollowUpPrefix;
struct FollowUps;
namespace v1 {
class TaskSpec;
}
namespace worker_files {
class Transport;
}
namespace worker_output {
class CostReporter;
class Sender;
}  // namespace worker_output
namespace internal {
template <class T>
concept EmittedAsJson =
    JsonDocument<T> || std::is_null_pointer_v<T> || !std::is_convertible_v<const T&, std::string_view>;
}  // namespace internal
namespace steps {
class Callback;
class Transport;
using BodyFunction = std::function<absl::StatusOr<StepValue>(const std::stop_token&)>;
// See TaskContext::WithStopToken.
struct StopScope {
  std::stop_token token = {};
  int creator = 0;    // the thread that called it
  uint64_t body = 0;  // the Body::id in which it was called; 0: none
};
}  // namespace steps

// A task as it was delivered.
struct TaskDelivery {
  TaskId id = {};
  uint64_t fencing_token = 0;
  int attempt = 1;
  int max_attempts = 1;
  absl::Time create_time = {};
  absl::Duration run_timeout = {};
  std::string queue = {};
  std::string type = {};
  std::string payload = {};
  std::string content_type = {};
  std::map<std::string, std::string> headers = {};
  std::vector<std::string> tags = {};
  std::string key = {};
  std::string group = {};
  std::string checkpoint = {};
  std::optional<TaskParent> parent = {};
  bool has_steps = false;  // an earlier run has stored steps
  absl::Duration clock_offset = absl::ZeroDuration();
  std::shared_ptr<FollowUps> follow_ups = {};  // for the runtime: those of the checkpoint; null: none
  std::string first_step = {};                 // for the runtime: the first stored step that a replay must call
  std::vector<File> files = {};
};

enum class CancelReason {
  kNone,
  kCancelled,  // somebody cancelled the task
  kLeaseLost,  // the task was given to others: whatever this handler still does, it does beside another
  kTimeout,    // its run timeout has passed; the attempt has failed already
  kShutdown,   // the worker ends
};

// What a handler may ask and tell while it runs. Belongs to the runtime; valid until the handler returns. Any thread of
// the handler's may use it.
class TaskContext {
 public:
  // Runtime's side; see executor.h.
  class Sink {
   public:
    virtual ~Sink() = default;
    virtual void OnProgress(TaskId task, uint64_t token, double percent, std::string text) = 0;
    virtual void OnLog(TaskId task, uint64_t token, std::string line) = 0;
    virtual absl::Status OnCheckpoint(TaskId task, uint64_t token, std::string checkpoint,
                                      const FollowUpPrefix& follow_ups) = 0;
    // Null: durable steps are not supported.
    virtual steps::Transport* step_transport() { return nullptr; }
    virtual steps::Transport* callback_transport() { return nullptr; }
    virtual size_t result_bytes_max() const { return SIZE_MAX; }
    virtual void OnLeaseLost(TaskId /*task*/, uint64_t /*token*/) {}
    // A new step has reset the task's count of attempts.
    virtual void OnAttemptsReset(TaskId /*task*/, uint64_t /*token*/) {}
    virtual void OnRunTimeoutRestarted(TaskId /*task*/, uint64_t /*token*/, absl::Duration /*timeout*/) {}
    // Requests a stop once the worker drains.
    virtual std::stop_token drain_token() const { return {}; }
    // Whether a run may stay alive during a short wait.
    virtual bool holds_polls() const { return false; }
    // The body of a step has outlived its timeout, or such a body has returned.
    virtual void OnStuckBody(TaskId /*task*/, uint64_t /*token*/, const std::string& /*step*/, bool /*stuck*/) {}
    virtual std::span<const EnqueueMiddleware> enqueue_middleware() const { return {}; }
    // Null: output streams or cost reports are not supported.
    virtual worker_output::Sender* output_sender() { return nullptr; }
    virtual worker_output::CostReporter* cost_reporter() { return nullptr; }
    // Replaces OnCheckpoint once a run has emitted. It only validates, because the output stream sends the checkpoint.
    virtual absl::Status OnOutputCheckpoint(const std::string& /*checkpoint*/, const FollowUpPrefix& /*follow_ups*/) {
      return absl::OkStatus();
    }
    // Lets tests record the reported costs.
    virtual void OnCost(const std::string& /*unit*/, uint64_t /*amount*/) {}
    // Null: files are not supported.
    virtual worker_files::Transport* file_transport() { return nullptr; }
  };
  struct Shared;  // with the runtime

  TaskContext(const TaskDelivery& task, std::shared_ptr<Shared> shared, absl::Time deadline, Sink& sink);

  TaskId id() const { return task_.id; }
  const std::string& queue() const { return task_.queue; }
  const std::string& type() const { return task_.type; }
  // Which run this is, from 1, and how many there may be.
  int attempt() const { return task_.attempt; }
  int max_attempts() const { return task_.max_attempts; }
  // Grows with every delivery. Pass it to systems that the handler writes to: they refuse a smaller one than they have
  // seen.
  uint64_t fencing_token() const { return task_.fencing_token; }
  const std::map<std::string, std::string>& headers() const { return task_.headers; }
  const std::vector<std::string>& tags() const { return task_.tags; }
  const std::string& content_type() const { return task_.content_type; }
  // Its FIFO key and its group; empty: none.
  const std::string& key() const { return task_.key; }
  const std::string& group() const { return task_.group; }
  absl::Time create_time() const { return task_.create_time; }
  // The same in every attempt, even if the broker's system clock is stepped. Use it in ids, not as a time.
  absl::Time stable_create_time() const { return task_.create_time - task_.clock_offset; }
  // The workflow that enqueued this task, if any.
  const std::optional<TaskParent>& parent() const { return task_.parent; }
  // When the attempt fails by timeout: so far from what the clock shows at the moment. Time counts on while somebody
  // sets the clock. Each stored step restarts the run timeout.
  absl::Time deadline() const;
  // The broker's limits.result. A larger result rejects the task.
  size_t result_bytes_max() const { return sink_.result_bytes_max(); }

  // The handler should return soon. After a shutdown's request, the task is released without using an attempt,
  // whatever the handler returns; with max_attempts 1 it is dead, unless the handler returns Release or Snooze. After a
  // cancellation, Done completes the task, and any other outcome cancels it. After a timeout, the attempt has failed.
  bool cancelled() const { return cancel_reason() != CancelReason::kNone; }
  CancelReason cancel_reason() const;
  // OK unless cancelled(). Otherwise DeadlineExceeded after the run timeout, or Cancelled; return that status.
  [[nodiscard]] absl::Status Check() const;
  // The same for code that takes a std::stop_token, or wants to be called back (std::stop_callback).
  std::stop_token stop_token() const;
  // Waits at most `time`, less if cancelled. Returns cancelled().
  bool WaitForCancel(absl::Duration time) const;

  // Shown to operators and watchers; only the newest counts. `percent` from 0 to 100.
  void Progress(double percent, std::string text = {});
  // Kept with the task: lines of at most 4 KiB, 64 KiB in all, if the broker's limits are not changed.
  void Log(std::string line);
  // For the runtime: writes to the worker's log and the task's.
  void LogError(const std::string& message) const;

  // Appends a string to the task's output stream (Client::Stream). Returns once the item is buffered, and waits while
  // the buffer is full. All items are stored before the outcome of the task or step.
  //
  // InvalidArgument: the value has no JSON form or is too large; later calls can succeed. Any other error ends this
  // run's output, so return it. OutOfRange: the stream is full. If a write fails after the last call, the task is
  // rejected.
  [[nodiscard]] absl::Status Emit(std::string_view text);
  // Emits a Protobuf message, an nlohmann::json, or another type whose ValueCodec writes JSON.
  template <internal::EmittedAsJson T>
  [[nodiscard]] absl::Status Emit(const T& value) {
    return EmitEncoded(penstock::EncodeValue(value, internal::kJsonContentType));
  }
  // Emits a value that is already serialized.
  [[nodiscard]] absl::Status EmitJson(std::string json);

  // The task's input files; see docs/guides/files.md. Transfers continue through outages of the broker. Once the run is
  // cancelled, only small files still get through, and others return the error of Check.
  const std::vector<File>& files() const { return task_.files; }
  // Passes a file to `sink`: an input, or any other file that still exists.
  // NotFound: it does not. DataLoss: what `sink` has received does not match the checksum.
  [[nodiscard]] absl::Status Download(const File& file, const FileSink& sink);
  // Download to a path, which is replaced only by a complete and verified file.
  [[nodiscard]] absl::Status DownloadTo(const File& file, const std::string& path);
  // The same for the input with this name.
  [[nodiscard]] absl::Status Download(const std::string& name, const FileSink& sink);
  [[nodiscard]] absl::Status DownloadTo(const std::string& name, const std::string& path);
  // Uploads an output file, which is published if this attempt completes the task. A file that a step's body attaches
  // is kept with that step. It replaces an output with the same name. InvalidArgument: the name is invalid, or the file
  // is too large. ResourceExhausted: the broker's disk is full.
  [[nodiscard]] absl::StatusOr<File> Attach(const std::string& name, const FileSource& source);

  // Adds to the amount of a unit that this run has used. In throttles, the total replaces the task's estimate
  // (EnqueueOptions::named_costs). Does not block. InvalidArgument: the unit or the amount is invalid.
  [[nodiscard]] absl::Status ReportCost(const std::string& unit, int64_t amount);

  // What an attempt before this one saved last; empty: nothing.
  const std::string& checkpoint() const;
  // Saves the task's position and its follow-up tasks so far for the next run, however this one ends. Replaces the
  // previous checkpoint. It is sent in the background, so a worker that crashes may leave the previous one.
  //
  // After an error, the previous checkpoint stays. InvalidArgument: the checkpoint exceeds the broker's
  // limits.checkpoint (64 KiB by default), or the follow-up tasks exceed 1 MiB. FailedPrecondition: the run has called
  // a durable step, and has follow-up tasks that no checkpoint has stored.
  [[nodiscard]] absl::Status SaveCheckpoint(std::string checkpoint) {
    return SaveCheckpoint(std::move(checkpoint), SIZE_MAX);
  }
  // For the runtime: stores only the first `follow_ups` tasks that this run has enqueued, after those of earlier runs.
  [[nodiscard]] absl::Status SaveCheckpoint(std::string checkpoint, size_t follow_ups);

  // Adds a follow-up task, which is enqueued in the commit that completes this task. If the broker rejects one, none is
  // enqueued and this task is dead. A task has at most 1,000 of them, with 2 MiB in total. After an error, the task is
  // not added: InvalidArgument names the invalid field, and ResourceExhausted the limit. FailedPrecondition: a step's
  // body is running, and the calling thread may be its helper; see WithStopToken.
  [[nodiscard]] absl::Status Enqueue(std::string queue, std::string type, std::string payload,
                                     EnqueueOptions options = {});
  [[nodiscard]] absl::Status Enqueue(std::string queue, std::string type, const google::protobuf::MessageLite& payload,
                                     EnqueueOptions options = {});
  template <internal::JsonDocument Json>
  [[nodiscard]] absl::Status Enqueue(std::string queue, std::string type, const Json& payload,
                                     EnqueueOptions options = {}) {
    return Enqueue(internal::WithPayload({std::move(queue), std::move(type), "", std::move(options)}, payload));
  }
  [[nodiscard]] absl::Status Enqueue(NewTask task);
  // The same for the runtime's own, who have it in the API's form.
  [[nodiscard]] absl::Status EnqueueSpec(v1::TaskSpec spec);

  // Durable steps; see client/docs/cpp-workflows.md. A woken or retried handler runs from the top, and its stored steps
  // return at once. Names must be unique in a run. A step that has to wait returns a status for which IsSuspended is
  // true; return it from the handler. T is std::string, a Protobuf message, or another type with a ValueCodec.
  //
  // Call steps on the handler's thread or in branches of Parallel, and not inside other steps. A replay that does not
  // match the stored steps, or cannot decode a result, stops the workflow regardless of what the handler returns.

  // Runs `body` unless its outcome is stored, and returns once the outcome is on disk. An error becomes final when the
  // handler continues with another step. Returns absl::StatusOr<T> if the body returns that or T, else absl::Status.
  // The body may take a std::stop_token, which reports its timeout and the cancellation of the step or the run.
  template <class Body>
  [[nodiscard]] auto Step(const std::string& name, const StepRunOptions& options, Body body);
  template <class Body>
  [[nodiscard]] auto Step(const std::string& name, Body body) {
    return Step(name, StepRunOptions(), std::move(body));
  }
  // Waits without holding a slot. The time counts from the first run that reaches this step.
  [[nodiscard]] absl::Status Sleep(const std::string& name, absl::Duration duration);
  // Returns the value of the oldest unread signal (Client::SignalTask), or std::nullopt after the timeout. If the
  // value is not a T and the handler returns that error, the workflow stops.
  template <class T = std::string>
  [[nodiscard]] absl::StatusOr<std::optional<T>> WaitForSignal(const std::string& name,
                                                               const SignalOptions& options = {});
  // Enqueues a child, by default in this task's queue, and returns its result. See ChildFailureOf.
  template <class T = std::string>
  [[nodiscard]] absl::StatusOr<T> Call(const std::string& name, NewTask child) {
    return steps::Decode<T>(CallChild(name, std::move(child)), StopOnDecodeError(name));
  }
  // Call for a task from TaskDefinition::With. Returns absl::StatusOr<Response>, or absl::Status if Response is void.
  template <class T = void, class Response>
  [[nodiscard]] internal::StatusOrVoid<Response> Call(const std::string& name, TypedTask<Response> child) {
    static_assert(std::is_void_v<T> || std::is_same_v<T, Response>, "the child's definition has another Response");
    return steps::DecodeResponse<Response>(CallChild(name, std::move(child)), StopOnDecodeError(name));
  }
  // Enqueues up to 1,000,000 children page by page, and waits for all of them. Every run reads all items, and stops
  // the workflow unless they have the same payloads in the same order.
  [[nodiscard]] absl::StatusOr<MapResults> Map(const std::string& name, const TaskSource& next,
                                               MapOptions options = {});
  // Map with one child per element of a range: `NewTask make_child(element)`.
  template <class Range, std::invocable<decltype(*std::begin(std::declval<Range&>()))> MakeChild>
  [[nodiscard]] absl::StatusOr<MapResults> Map(const std::string& name, Range&& items, MakeChild make_child,
                                               MapOptions options = {});
  // Map with one child per request in a range.
  template <class Request, class Response, class Range = std::vector<Request>>
  [[nodiscard]] absl::StatusOr<TypedMapResults<Response>> Map(const std::string& name,
                                                              const TaskDefinition<Request, Response>& definition,
                                                              Range&& requests, MapOptions options = {}) {
    const auto make_child = [&](const auto& request) -> NewTask { return definition.With(request); };
    auto results = Map(name, requests, make_child, options);
    if (!results.ok()) return results.status();
    return TypedMapResults<Response>(*std::move(results));
  }
  // Runs each branch on its own thread, so that one can wait while the others continue. Returns when all have returned:
  // the first error if there is one, otherwise a suspension if any branch has to wait. A step returns only while all
  // other branches are in steps; a branch that holds it up for 10 s stops the workflow.
  [[nodiscard]] absl::Status Parallel(const std::vector<std::function<absl::Status()>>& branches);
  // Waits for the first of 1 to 100 cases, and cancels the others. If that is a failed child, see ChildFailureOf.
  [[nodiscard]] absl::StatusOr<SelectResult> Select(const std::string& name, std::vector<SelectCase> cases);
  // Registers a child that runs if this task fails, times out or is cancelled. The last one registered runs first.
  [[nodiscard]] absl::Status Defer(const std::string& name, NewTask task);
  // Guards a change to the steps. False for a workflow that passed this point before the call was added; otherwise
  // true. The answer is the same in every run. The name follows the rules of step names.
  [[nodiscard]] absl::StatusOr<bool> Patched(const std::string& name);
  // A copy of this context whose steps, except Defer, return Cancelled once a stop is requested. Only a branch of
  // Parallel, outside its steps, may cancel a wait, which then takes no signal and does not suspend the task. If a
  // step's body creates the copy, the follow-up tasks and items of the copy belong to that step on any thread.
  [[nodiscard]] TaskContext WithStopToken(std::stop_token stop) const;

 private:
  friend class steps::Callback;

  absl::Status EmitEncoded(absl::StatusOr<StepValue> value);
  absl::Status EmitValid(std::string json);
  // Null unless the calling thread may be repeating code of an earlier run.
  steps::Journal* ReplayingJournal();
  absl::StatusOr<steps::Journal*> OpenJournal();
  steps::DecodeErrorHandler StopOnDecodeError(const std::string& name) const;
  absl::StatusOr<StepValue> RunStep(const std::string& name, const StepRunOptions& options,
                                    const steps::BodyFunction& body);
  absl::StatusOr<std::optional<StepValue>> ReceiveSignal(const std::string& name, const SignalOptions& options);
  absl::StatusOr<StepValue> CallChild(const std::string& name, NewTask child);

  const TaskDelivery& task_;
  const std::shared_ptr<Shared> shared_;
  const absl::Duration deadline_;  // by ElapsedNow
  Sink& sink_;
  steps::StopScope step_stop_;
};

template <class Body>
auto TaskContext::Step(const std::string& name, const StepRunOptions& options, Body body) {
  const auto call = [&]([[maybe_unused]] const std::stop_token& stop) {
    if constexpr (std::is_invocable_v<Body&>) {
      return body();
    } else {
      return body(stop);
    }
  };
  using Result = decltype(call(step_stop_.token));
  if constexpr (std::is_void_v<Result> || std::is_same_v<Result, absl::Status>) {
    const auto run = [&](const std::stop_token& stop) -> absl::StatusOr<StepValue> {
      if constexpr (std::is_void_v<Result>) {
        call(stop);
      } else if (absl::Status status = call(stop); !status.ok()) {
        return status;
      }
      return StepValue();
    };
    return RunStep(name, options, run).status();
  } else {
    using T = typename steps::BodyResult<Result>::Type;
    const auto run = [&](const std::stop_token& stop) { return steps::Encode<T>(name, call(stop)); };
    return steps::DecodeOwnResult<T>(RunStep(name, options, run), StopOnDecodeError(name));
  }
}

template <class T>
absl::StatusOr<std::optional<T>> TaskContext::WaitForSignal(const std::string& name, const SignalOptions& options) {
  absl::StatusOr<std::optional<StepValue>> received = ReceiveSignal(name, options);
  if (!received.ok()) return received.status();
  if (!received->has_value()) return std::optional<T>();
  absl::StatusOr<T> value = steps::Decode<T>(**std::move(received), steps::SignalDecodeErrorHandler(name));
  if (!value.ok()) return value.status();
  return std::optional<T>(std::in_place, *std::move(value));
}

template <class Range, std::invocable<decltype(*std::begin(std::declval<Range&>()))> MakeChild>
absl::StatusOr<MapResults> TaskContext::Map(const std::string& name, Range&& items, MakeChild make_child,
                                            MapOptions options) {
  std::optional<decltype(std::begin(items))> position;  // begin() of a lazy range already does work
  const TaskSource next = [&]() -> std::optional<NewTask> {
    auto& item = position ? ++*position : position.emplace(std::begin(items));
    if (item == std::end(items)) return std::nullopt;
    return make_child(*item);
  };
  return Map(name, next, options);
}

}  // namespace penstock

#endif  // PENSTOCK_WORKER_TASK_CONTEXT_H_
