#ifndef PENSTOCK_WORKER_TESTING_TEST_CONTEXT_H_
#define PENSTOCK_WORKER_TESTING_TEST_CONTEXT_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "worker/outcome.h"
#include "worker/task_context.h"
#include "worker/typed/handlers.h"

namespace penstock {

struct TestContextOptions {
  // The task that the context describes. Its queue and type default to "test". Its delay, run time and result retention
  // are ignored.
  NewTask task = {};
  // From 1 to the task's max_attempts.
  int attempt = 1;
  // The checkpoint of an earlier run.
  std::string checkpoint = {};
  // The real time that Run may take.
  absl::Duration timeout = absl::Seconds(30);
};

// Calls a handler function once with a real TaskContext, and records what it reports.
//
//   auto test = penstock::TestContext::Create({.attempt = 2, .checkpoint = "page 3"}).value();
//   absl::StatusOr<Report> report = test->Run(GenerateReport, request);
//   EXPECT_EQ(test->progress().back().percent, 100);
//
// Step bodies run. A step that has to wait returns its suspension; use TestQueue to test replays and children.
// Link to penstock::testing. Thread-safe.
class TestContext {
 public:
  struct Progress {
    double percent = 0;
    std::string text = {};

    bool operator==(const Progress&) const = default;
  };

  // InvalidArgument: an option is invalid.
  static absl::StatusOr<std::unique_ptr<TestContext>> Create(TestContextOptions options = {});
  ~TestContext();
  TestContext(const TestContext&) = delete;
  TestContext& operator=(const TestContext&) = delete;

  // Calls handler(TaskContext&, args...) on a worker thread, and returns its result or rethrows its exception.
  // Response and OutcomeOr<Response> become absl::StatusOr<Response>. That is Aborted if the handler returned an
  // Outcome or a response that cannot be encoded; see outcome(). A suspension is returned, even if value() threw it.
  //
  // Throws std::runtime_error on a second call and after the timeout. If the handler then ignores its cancellation, the
  // process aborts, because the handler still uses the caller's stack.
  template <class Handler, class... Args>
  auto Run(Handler&& handler, Args&&... args) {
    using Result = std::invoke_result_t<Handler, TaskContext&, Args...>;
    if constexpr (std::is_void_v<Result>) {
      RunAttempt([&](TaskContext& context) {
        std::invoke(std::forward<Handler>(handler), context, std::forward<Args>(args)...);
        return Outcome::Done();
      });
    } else {
      using Value = decltype(Split(std::declval<Result>()).second);
      std::optional<Value> result;
      RunAttempt([&](TaskContext& context) {
        auto parts = Split(std::invoke(std::forward<Handler>(handler), context, std::forward<Args>(args)...));
        result.emplace(std::move(parts.second));
        return std::move(parts.first);
      });
      if constexpr (std::is_same_v<Value, Outcome>) {
        return result ? *std::move(result) : outcome();
      } else {
        return result && outcome().awaited_steps().empty() ? *std::move(result) : Value(Suspension());
      }
    }
  }

  // Cancels the handler's context, before or during Run.
  void Cancel(CancelReason reason = CancelReason::kCancelled);
  // Buffers a signal for WaitForSignal. Errors are those of Client::SignalTask.
  absl::Status Signal(const std::string& name, StepValue value = {});

  // What the handler has reported so far, oldest first.
  std::vector<Progress> progress() const;
  std::vector<std::string> logs() const;
  std::vector<std::string> checkpoints() const;
  // The totals of ReportCost, by unit.
  std::map<std::string, uint64_t> reported_costs() const;
  // The stored items of the output stream as JSON, without those that the retry of a step has made obsolete.
  std::vector<std::string> output() const;
  // The content of an output file of the completed task. Errors are those of Client::Download.
  absl::StatusOr<std::string> file(const std::string& name) const;

  // What the worker reported to the broker. Throws before Run.
  Outcome outcome() const;
  // The task in the broker. It shows, for example, whether a failure was the last attempt.
  TaskInfo task() const;
  // The follow-up tasks that the broker stored, with their payloads. There are none unless the task completed.
  std::vector<TaskInfo> follow_ups() const;
  std::vector<StepInfo> steps() const;

 private:
  class Attempt;
  explicit TestContext(std::unique_ptr<Attempt> attempt);

  // Rethrows any exception but a suspension.
  void RunAttempt(const std::function<Outcome(TaskContext&)>& handler);
  static absl::Status Suspension();
  // The error for a run without a response.
  static absl::Status ErrorOf(const Outcome& outcome);

  // Splits a handler's result into the outcome for the worker and the value for the test.
  static std::pair<Outcome, Outcome> Split(const Outcome& outcome) { return {outcome, outcome}; }
  static std::pair<Outcome, absl::Status> Split(const absl::Status& status) {
    return {Outcome::FromStatus(status), status};
  }
  template <class Response>
  static std::pair<Outcome, absl::StatusOr<Response>> Split(Response response) {
    Outcome outcome = internal::CompleteWith(penstock::EncodeValue(response));
    if (outcome.kind() != Outcome::Kind::kDone) return {outcome, ErrorOf(outcome)};
    return {std::move(outcome), absl::StatusOr<Response>(absl::in_place, std::move(response))};
  }
  template <class Response>
  static std::pair<Outcome, absl::StatusOr<Response>> Split(absl::StatusOr<Response> response) {
    if (response.ok()) return Split(*std::move(response));
    return {Outcome::FromStatus(response.status()), response.status()};
  }
  template <class Response>
  static std::pair<Outcome, absl::StatusOr<Response>> Split(OutcomeOr<Response> result) {
    std::optional<Response> response;
    const Outcome outcome = std::move(result).ToOutcome([&response](Response& value) {
      response.emplace(std::move(value));
      return Outcome::Done();
    });
    if (response) return Split(*std::move(response));
    return {outcome, ErrorOf(outcome)};
  }

  const std::unique_ptr<Attempt> attempt_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_TESTING_TEST_CONTEXT_H_
