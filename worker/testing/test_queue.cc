#include "worker/testing/test_queue.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "broker/test_broker.h"
#include "common/clock.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "worker/testing/backlog.h"
#include "worker/testing/local_worker.h"
#include "worker/worker_peer.h"

namespace penstock {
namespace test_support {
namespace {

// The broker has no notification for "nothing can continue".
constexpr std::chrono::microseconds kPollInterval(200);
constexpr absl::Duration kDispatchWait = absl::Milliseconds(5);

// One call of RunUntilIdle or RunFor.
struct QueueRun {
  const TestQueueOptions& options;
  const TestBroker& broker;
  Client& client;
  Worker& worker;
  const RunObserver& observer;
  absl::Duration deadline;
  int64_t counted_runs = 0;

  // Saves a scan of the backlog, which would only find that a due task is about to run.
  void AwaitDispatch() const {
    const absl::Duration end = ElapsedNow() + kDispatchWait;
    while (observer.runs() == counted_runs && ElapsedNow() < end) std::this_thread::sleep_for(kPollInterval);
  }

  // Waits until nothing more can happen at the broker's current time.
  absl::StatusOr<Backlog> Settle() {
    while (true) {
      RETURN_IF_ERROR(CheckLimits());
      const WorkerHealth health = worker.health();
      if (!health.live) {
        RETURN_IF_ERROR(worker.Wait());
        return absl::AbortedError("the worker stopped before the queue was idle");
      }
      const int64_t runs = observer.runs();
      if (health.connected && internal::WorkerPeer::IsIdle(worker)) {
        RETURN_IF_ERROR(client.Flush(options.timeout));
        ASSIGN_OR_RETURN(Backlog backlog, ReadBacklog(client, broker.now(), options.external_types));
        const bool unchanged = internal::WorkerPeer::IsIdle(worker) && observer.runs() == runs && worker.health().live;
        if (backlog.busy.empty() && unchanged) return backlog;
      }
      std::this_thread::sleep_for(kPollInterval);
    }
  }

  absl::Status CheckLimits() {
    if (observer.runs() > options.max_runs) {
      return absl::ResourceExhaustedError(
          fmt::format("handlers ran more than {} times, most recently for type {}; fix the endless loop, use RunFor "
                      "for recurring tasks, or raise TestQueueOptions::max_runs",
                      options.max_runs, observer.last_type()));
    }
    if (observer.runs() != counted_runs) {
      counted_runs = observer.runs();
      deadline = ElapsedNow() + options.timeout;
    }
    if (ElapsedNow() < deadline) return absl::OkStatus();
    ASSIGN_OR_RETURN(const Backlog backlog, ReadBacklog(client, broker.now(), options.external_types));
    return absl::DeadlineExceededError(fmt::format(
        "the queue is not idle {} after the last of {} handler runs{}; look for an endless loop or a blocked "
        "handler or hook, or raise TestQueueOptions::timeout",
        absl::FormatDuration(options.timeout), observer.runs(), backlog.busy.empty() ? "" : ": " + backlog.busy));
  }
};

}  // namespace
}  // namespace test_support

absl::StatusOr<std::unique_ptr<TestQueue>> TestQueue::Create(TestQueueOptions options) {
  if (options.max_runs < 1) return InvalidField("max_runs", "must be positive");
  if (options.timeout <= absl::ZeroDuration()) return InvalidField("timeout", "must be positive");
  ASSIGN_OR_RETURN(std::unique_ptr<TestBroker> broker, TestBroker::Start({.keep_tasks = options.keep_tasks}));
  test_support::Redirect(broker->address(), options.client);
  ASSIGN_OR_RETURN(std::unique_ptr<Client> client, Client::Connect(options.client));
  return std::unique_ptr<TestQueue>(new TestQueue(std::move(options), std::move(broker), std::move(client)));
}

TestQueue::TestQueue(TestQueueOptions options, std::unique_ptr<TestBroker> broker, std::unique_ptr<Client> client)
    : options_(std::move(options)), broker_(std::move(broker)), client_(std::move(client)) {}

TestQueue::~TestQueue() = default;

std::string TestQueue::address() const { return broker_->address(); }

// The broker truncates its start time and its elapsed time to microseconds separately. It agrees with this time as long
// as the clock advances by whole microseconds.
absl::Time TestQueue::now() const { return absl::FromUnixMicros(absl::ToUnixMicros(broker_->now())); }

absl::StatusOr<std::vector<TaskInfo>> TestQueue::Tasks(const std::string& type) {
  RETURN_IF_ERROR(client_->Flush(options_.timeout));
  ASSIGN_OR_RETURN(const std::vector<TaskInfo> listed, test_support::ListAllTasks(*client_, {.type = type}));
  std::vector<TaskInfo> tasks;
  for (const TaskInfo& summary : listed) {
    absl::StatusOr<TaskInfo> task = client_->GetTask(summary.id, /*include_payload=*/true);
    if (absl::IsNotFound(task.status())) continue;  // its retention has ended
    RETURN_IF_ERROR(task.status());
    tasks.push_back(*std::move(task));
  }
  return tasks;
}

absl::Status TestQueue::RunUntilIdle(const Worker& worker) { return RunUntil(worker, absl::InfiniteFuture()); }

absl::Status TestQueue::RunFor(const Worker& worker, absl::Duration duration) {
  if (duration < absl::ZeroDuration() || duration > absl::Hours(100 * 365 * 24)) {
    return InvalidField("duration", "must be from 0 to 100 years");
  }
  return RunUntil(worker, now() + absl::Ceil(duration, absl::Microseconds(1)));
}

absl::Status TestQueue::RunUntil(const Worker& worker, absl::Time end) {
  RETURN_IF_ERROR(client_->Flush(options_.timeout));
  const auto observer = std::make_shared<test_support::RunObserver>();
  ASSIGN_OR_RETURN(const std::unique_ptr<Worker> copy, test_support::StartLocalWorker(worker, address(), observer));
  test_support::QueueRun run{options_, *broker_, *client_, *copy, *observer, ElapsedNow() + options_.timeout};
  while (true) {
    ASSIGN_OR_RETURN(const test_support::Backlog backlog, run.Settle());
    if (!backlog.unhandled.empty()) {
      return absl::FailedPreconditionError(backlog.unhandled +
                                           "; check the worker's handlers, queues, labels and release, or list the "
                                           "type in TestQueueOptions::external_types");
    }
    const bool done = end == absl::InfiniteFuture() ? backlog.next_due == end : now() >= end;
    if (done) return absl::OkStatus();
    broker_->Advance(std::min(backlog.next_timer, end) - now());
    run.AwaitDispatch();
  }
}

}  // namespace penstock
