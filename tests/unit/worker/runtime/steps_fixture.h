#ifndef PENSTOCK_TESTS_UNIT_WORKER_RUNTIME_STEPS_FIXTURE_H_
#define PENSTOCK_TESTS_UNIT_WORKER_RUNTIME_STEPS_FIXTURE_H_

#include <atomic>

#include "absl/time/clock.h"
#include "broker/test_broker.h"
#include "client/client.h"
#include "common/clock.h"
#include "common/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/worker.h"

namespace penstock::steps_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

inline constexpr absl::Duration kPatience = absl::Seconds(60);

inline void Until(const std::function<bool()>& condition) {
  const absl::Duration deadline = ElapsedNow() + kPatience;
  while (!condition()) {
    ASSERT_LT(ElapsedNow(), deadline);
    absl::SleepFor(absl::Milliseconds(2));
  }
}

inline absl::Status NoCourier() { return absl::UnavailableError("no courier"); }

class DurableStepsTest : public ::testing::Test {
 protected:
  void Start(const std::function<absl::Status(TaskContext&)>& handler) {
    worker_.RegisterRaw("flow", [this, handler](TaskContext& context, std::string_view) {
      ++runs_;
      return Outcome::FromStatus(handler(context));
    });
    worker_.RegisterRaw("child", [this](TaskContext&, std::string_view payload) {
      ++children_;
      return Outcome::FromStatus(payload == "fail" ? absl::NotFoundError("no stock") : absl::OkStatus());
    });
    ASSERT_TRUE(worker_.Start().ok());
    id_ = client_->Enqueue("q", "flow", "", {.max_attempts = 3, .initial_backoff = absl::Milliseconds(1)}).value();
  }
  void UntilBlocked(int runs = 1) {
    Until([&] { return runs_ >= runs && client_->GetTask(id_).value().state == TaskState::kBlocked; });
  }
  void Wake(int runs = 1) {
    UntilBlocked(runs);
    ASSERT_TRUE(client_->SignalTask(id_, "go", {.data = "ann"}).ok());
  }
  // The error's message, or "completed".
  std::string End() {
    const TaskInfo task = client_->WaitTask(id_, kPatience).value();
    return task.state == TaskState::kCompleted
               ? "completed"
               : task.attempts.back().error_type + ": " + task.attempts.back().error_message;
  }
  // The step and message of the stop, once the workflow has stopped for this reason.
  std::string Stopped(WorkflowStop::Reason reason = WorkflowStop::Reason::kMismatch) {
    TaskInfo task;
    Until([&] {
      task = client_->GetTask(id_).value();
      return task.finished() || (task.stop && task.state == TaskState::kBlocked);
    });
    if (!task.stop || task.stop->reason != reason) return "not stopped for this reason";
    return task.stop->step + " | " + task.stop->message;
  }
  StepInfo Stored(TaskId task, const std::string& name) {
    const WorkflowInfo workflow = client_->GetWorkflow(task).value();
    for (const StepInfo& step : workflow.steps) {
      if (step.name == name) return step;
    }
    return {};
  }
  std::vector<std::string> Logged() {
    std::vector<std::string> lines;
    const TaskLog log = client_->ListTaskLogLines(id_).value();
    for (const auto& line : log.lines) lines.push_back(line.text);
    return lines;
  }
  absl::Status FailOnce() { return ++bodies_ == 1 ? NoCourier() : absl::OkStatus(); }

  std::atomic<int> runs_ = 0;
  std::atomic<bool> deployed_ = false;
  std::atomic<int> bodies_ = 0;
  std::atomic<int> children_ = 0;
  TaskId id_;
  const std::unique_ptr<TestBroker> broker_ = TestBroker::Start({.time_runs = true}).value();
  const std::shared_ptr<Client> client_ = Client::Connect(broker_->address()).value();
  Worker worker_{{.broker = broker_->address(), .queues = {"q"}, .concurrency = 4}};
};

}  // namespace penstock::steps_test

#endif  // PENSTOCK_TESTS_UNIT_WORKER_RUNTIME_STEPS_FIXTURE_H_
