#include "worker/testing/test_context.h"

#include <cstdlib>
#include <exception>
#include <stdexcept>

#include "common/clock.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "worker/exception_types.h"
#include "worker/report_text.h"
#include "worker/steps/status.h"
#include "worker/testing/local_worker.h"
#include "worker/testing/test_queue.h"
#include "worker/worker_peer.h"

namespace penstock {
namespace test_support {
namespace {

// How long a handler may take to return after the timeout has cancelled it.
constexpr absl::Duration kReturnGrace = absl::Seconds(5);

template <class T>
T ValueOrThrow(absl::StatusOr<T> result) {
  if (!result.ok()) throw std::runtime_error("TestContext: " + result.status().ToString());
  return *std::move(result);
}

}  // namespace

// Records the reports of one run. Thread-safe.
class RunRecorder : public RunObserver {
 public:
  struct Reports {
    std::vector<TestContext::Progress> progress;
    std::vector<std::string> logs;
    std::vector<std::string> checkpoints;
    std::map<std::string, uint64_t> costs;
    std::optional<Outcome> outcome;
  };

  // Selects the current run, and drops the reports of earlier ones.
  void Begin(uint64_t token) {
    MutexLock lock(reports_mu_);
    token_ = token;
    reports_ = {};
  }
  Reports reports() const {
    MutexLock lock(reports_mu_);
    return reports_;
  }
  bool WaitForOutcome(absl::Duration timeout) {
    const absl::Duration deadline = ElapsedNow() + timeout;
    MutexLock lock(reports_mu_);
    while (!reports_.outcome && ElapsedNow() < deadline) ended_.WaitFor(reports_mu_, deadline - ElapsedNow());
    return reports_.outcome.has_value();
  }

  std::vector<bool> OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) override {
    const std::vector<Executor::Ended> copies(ended.begin(), ended.end());  // the session takes the outcomes
    std::vector<bool> started = RunObserver::OnTurn(ended, next);
    MutexLock lock(reports_mu_);
    for (const Executor::Ended& run : copies) {
      if (run.token == token_) reports_.outcome = run.outcome;
    }
    ended_.SignalAll();
    return started;
  }
  void OnProgress(TaskId task, uint64_t token, double percent, std::string text) override {
    RunObserver::OnProgress(task, token, percent, text);
    MutexLock lock(reports_mu_);
    reports_.progress.push_back({percent, std::move(text)});
  }
  void OnLog(TaskId task, uint64_t token, std::string line) override {
    RunObserver::OnLog(task, token, line);
    MutexLock lock(reports_mu_);
    reports_.logs.push_back(std::move(line));
  }
  absl::Status OnCheckpoint(TaskId task, uint64_t token, std::string checkpoint,
                            const FollowUpPrefix& follow_ups) override {
    RETURN_IF_ERROR(RunObserver::OnCheckpoint(task, token, checkpoint, follow_ups));
    MutexLock lock(reports_mu_);
    reports_.checkpoints.push_back(std::move(checkpoint));
    return absl::OkStatus();
  }
  absl::Status OnOutputCheckpoint(const std::string& checkpoint, const FollowUpPrefix& follow_ups) override {
    RETURN_IF_ERROR(RunObserver::OnOutputCheckpoint(checkpoint, follow_ups));
    MutexLock lock(reports_mu_);
    reports_.checkpoints.push_back(checkpoint);
    return absl::OkStatus();
  }
  void OnCost(const std::string& unit, uint64_t amount) override {
    MutexLock lock(reports_mu_);
    reports_.costs[unit] += amount;
  }

 private:
  mutable Mutex reports_mu_;
  CondVar ended_;
  std::optional<uint64_t> token_ ABSL_GUARDED_BY(reports_mu_);
  Reports reports_ ABSL_GUARDED_BY(reports_mu_);
};

}  // namespace test_support

// A worker that takes the task through its earlier attempts, and then lends its context to the handler under test.
class TestContext::Attempt {
 public:
  using Handler = std::function<Outcome(TaskContext&)>;

  Attempt(TestContextOptions options, std::unique_ptr<TestQueue> queue, TaskId id)
      : options_(std::move(options)), queue_(std::move(queue)), id_(id) {}

  TestQueue& queue() const { return *queue_; }
  TaskId id() const { return id_; }
  test_support::RunRecorder::Reports reports() const { return recorder_->reports(); }

  void Run(const Handler& handler) {
    Worker& worker = StartWorker(handler);
    const bool in_time = recorder_->WaitForOutcome(options_.timeout);
    if (!in_time) Abandon();
    worker.Stop();
    if (!in_time) throw std::runtime_error(TimeoutMessage());
    if (thrown_ && !IsSuspended(internal::ThrownStatus(thrown_))) std::rethrow_exception(thrown_);
  }

  void Cancel(CancelReason reason) {
    if (reason == CancelReason::kNone) return;
    Worker* worker = nullptr;
    uint64_t token = 0;
    {
      MutexLock lock(mu_);
      cancel_reason_ = reason;
      if (!token_) return;
      worker = worker_.get();
      token = *token_;
    }
    if (reason == CancelReason::kCancelled) {
      const absl::StatusOr<bool> requested = queue_->client().CancelTask(id_);
      // The task may have finished.
      if (!absl::IsFailedPrecondition(requested.status())) test_support::ValueOrThrow(requested);
    }
    // Without the lock, because this calls the handler's stop callbacks.
    internal::WorkerPeer::executor(*worker).Cancel(id_, token, reason);
  }

 private:
  Worker& StartWorker(const Handler& handler) {
    const NewTask& task = options_.task;
    Worker worker({.queues = {task.queue}, .labels = task.options.worker_labels, .concurrency = 1, .prefetch = 0});
    worker.RegisterRaw(task.type,
                       [this, &handler](TaskContext& context, std::string_view) { return Handle(context, handler); });
    MutexLock lock(mu_);
    if (worker_ != nullptr) throw std::runtime_error("TestContext: Run was already called; create another TestContext");
    worker_ = test_support::ValueOrThrow(test_support::StartLocalWorker(worker, queue_->address(), recorder_));
    return *worker_;
  }

  Outcome Handle(TaskContext& context, const Handler& handler) {
    if (context.checkpoint() != options_.checkpoint) {
      const absl::Status saved = context.SaveCheckpoint(options_.checkpoint);
      if (!saved.ok()) return Outcome::FromStatus(saved);
      if (options_.attempt == 1) return Outcome::Release();
    }
    if (context.attempt() < options_.attempt) {
      return Outcome::RetryAfter(absl::ZeroDuration(), {"test", "an earlier attempt", ""});
    }
    CancelReason reason = CancelReason::kNone;
    {
      MutexLock lock(mu_);
      if (abandoned_) return Outcome::Release();
      worker_->Drain();  // takes neither a retry nor a follow-up task
      token_ = context.fencing_token();
      reason = cancel_reason_;
    }
    recorder_->Begin(context.fencing_token());
    try {
      Cancel(reason);
      return handler(context);
    } catch (...) {
      thrown_ = std::current_exception();
      throw;
    }
  }

  // Returns once the handler is not running and cannot start.
  void Abandon() {
    {
      MutexLock lock(mu_);
      abandoned_ = true;
      if (!token_) return;
    }
    Cancel(CancelReason::kShutdown);
    if (recorder_->WaitForOutcome(test_support::kReturnGrace)) return;
    LogFor("test").critical("{}; aborting, because the handler ignores its cancellation", TimeoutMessage());
    std::abort();
  }

  std::string TimeoutMessage() const {
    return fmt::format("TestContext: the handler did not return within {} (TestContextOptions::timeout)",
                       absl::FormatDuration(options_.timeout));
  }

  const TestContextOptions options_;
  const std::unique_ptr<TestQueue> queue_;
  const TaskId id_;
  const std::shared_ptr<test_support::RunRecorder> recorder_ = std::make_shared<test_support::RunRecorder>();
  std::exception_ptr thrown_;  // set before the recorder has the outcome

  Mutex mu_;
  std::optional<uint64_t> token_ ABSL_GUARDED_BY(mu_);  // set when the handler under test starts
  CancelReason cancel_reason_ ABSL_GUARDED_BY(mu_) = CancelReason::kNone;
  bool abandoned_ ABSL_GUARDED_BY(mu_) = false;
  std::unique_ptr<Worker> worker_ ABSL_GUARDED_BY(mu_);
};

absl::StatusOr<std::unique_ptr<TestContext>> TestContext::Create(TestContextOptions options) {
  if (options.timeout <= absl::ZeroDuration()) return InvalidField("timeout", "must be positive");
  if (options.task.workflow != nullptr) return InvalidField("task", "a graph has no handler; use TestQueue");
  if (const size_t limit = ReportLimits().checkpoint; options.checkpoint.size() > limit) {
    return InvalidField("checkpoint", fmt::format("must be at most {} bytes", limit));
  }
  if (options.task.queue.empty()) options.task.queue = "test";
  if (options.task.type.empty()) options.task.type = "test";
  options.task.options.delay = absl::ZeroDuration();
  options.task.options.run_time.reset();
  options.task.options.result_retention.reset();
  ASSIGN_OR_RETURN(std::unique_ptr<TestQueue> queue, TestQueue::Create());
  ASSIGN_OR_RETURN(const EnqueueResult enqueued, queue->client().Enqueue(options.task));
  ASSIGN_OR_RETURN(const TaskInfo task, queue->client().GetTask(enqueued.id));
  if (options.attempt < 1 || options.attempt > task.max_attempts) {
    return InvalidField("attempt", fmt::format("must be from 1 to the task's max_attempts ({})", task.max_attempts));
  }
  auto attempt = std::make_unique<Attempt>(std::move(options), std::move(queue), enqueued.id);
  return std::unique_ptr<TestContext>(new TestContext(std::move(attempt)));
}

TestContext::TestContext(std::unique_ptr<Attempt> attempt) : attempt_(std::move(attempt)) {}

TestContext::~TestContext() = default;

void TestContext::RunAttempt(const std::function<Outcome(TaskContext&)>& handler) { attempt_->Run(handler); }

absl::Status TestContext::Suspension() { return steps::SuspendedStatus(); }

absl::Status TestContext::ErrorOf(const Outcome& outcome) {
  const HandlerError& error = outcome.error();
  // Outcome::FromStatus uses the code's name as the error type.
  for (int number = 1; number <= static_cast<int>(absl::StatusCode::kUnauthenticated); ++number) {
    const auto code = static_cast<absl::StatusCode>(number);
    if (error.type == absl::StatusCodeToString(code)) return {code, error.message};
  }
  return absl::AbortedError(error.message.empty() ? "the handler returned no response; see TestContext::outcome"
                                                  : error.message);
}

void TestContext::Cancel(CancelReason reason) { attempt_->Cancel(reason); }

absl::Status TestContext::Signal(const std::string& name, StepValue value) {
  return attempt_->queue().client().SignalTask(attempt_->id(), name, std::move(value)).status();
}

std::vector<TestContext::Progress> TestContext::progress() const { return attempt_->reports().progress; }

std::vector<std::string> TestContext::logs() const { return attempt_->reports().logs; }

std::vector<std::string> TestContext::checkpoints() const { return attempt_->reports().checkpoints; }

std::map<std::string, uint64_t> TestContext::reported_costs() const { return attempt_->reports().costs; }

std::vector<std::string> TestContext::output() const {
  std::vector<TaskStreamEvent> items;
  const auto collect = [&items](const TaskStreamEvent& event) {
    if (event.kind == TaskStreamEvent::Kind::kItem) {
      items.push_back(event);
    } else {
      std::erase_if(items, [&event](const TaskStreamEvent& item) { return event.Discards(item); });
    }
    return absl::OkStatus();
  };
  const absl::Status status = attempt_->queue().client().Stream(attempt_->id(), collect, {.stored_only = true});
  if (!status.ok()) throw std::runtime_error("TestContext: " + status.ToString());
  std::vector<std::string> values;
  for (TaskStreamEvent& item : items) values.push_back(std::move(item.json));
  return values;
}

absl::StatusOr<std::string> TestContext::file(const std::string& name) const {
  std::string content;
  RETURN_IF_ERROR(attempt_->queue().client().Download(attempt_->id(), name, [&content](std::string_view data) {
    content += data;
    return absl::OkStatus();
  }));
  return content;
}

Outcome TestContext::outcome() const {
  std::optional<Outcome> reported = attempt_->reports().outcome;
  if (!reported) throw std::runtime_error("TestContext: there is no outcome until Run has returned");
  return *std::move(reported);
}

TaskInfo TestContext::task() const {
  return test_support::ValueOrThrow(attempt_->queue().client().GetTask(attempt_->id(), /*include_payload=*/true));
}

std::vector<TaskInfo> TestContext::follow_ups() const {
  std::vector<TaskInfo> tasks = test_support::ValueOrThrow(attempt_->queue().Tasks());
  std::erase_if(tasks, [this](const TaskInfo& other) { return other.id == attempt_->id() || other.parent; });
  return tasks;
}

std::vector<StepInfo> TestContext::steps() const {
  return test_support::ValueOrThrow(attempt_->queue().client().GetWorkflow(attempt_->id())).steps;
}

}  // namespace penstock
