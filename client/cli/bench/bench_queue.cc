#include "client/cli/bench/bench_queue.h"

#include <algorithm>

#include "absl/time/clock.h"
#include "client/cli/bench/producer.h"
#include "client/cli/calls.h"
#include "client/proto_time.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr int kRoundTrips = 100;
// Deleting waits for tasks that run: workers that were stopped have just handed them back.
constexpr int kDeleteTries = 50;

v1::GetStatusRequest SmallStatus() {
  v1::GetStatusRequest request;
  request.set_max_queues(1);
  request.set_max_workers(1);
  return request;
}

}  // namespace

template <class Visit>
absl::Status BenchQueue::ForEach(Visit visit) {
  for (uint64_t i = 0; i < static_cast<uint64_t>(options_.queues); ++i) {
    RETURN_IF_ERROR(visit(options_.QueueName(i)));
  }
  return absl::OkStatus();
}

absl::Status BenchQueue::Make() {
  return ForEach([&](const std::string& name) {
    absl::Status status = MakeOne(name);
    made_ += status.ok() ? 1 : 0;
    return status;
  });
}

absl::Status BenchQueue::MakeOne(const std::string& name) {
  const auto found = Call(context_, &AdminStub::GetQueue, name);
  if (found.ok()) {
    const v1::QueueStats& stats = found->queue().stats();
    const uint64_t tasks =
        stats.available() + stats.scheduled() + stats.running() + stats.retryable() + stats.blocked() + stats.dead();
    const bool ours = options_.queue == BenchOptions().queue;
    if (!options_.force && (tasks > 0 || !ours)) {
      return absl::FailedPreconditionError(
          fmt::format("queue {} already exists{}, and the benchmark would delete it; choose another with --queue, or "
                      "use --force to delete it and its tasks",
                      name, tasks > 0 ? fmt::format(" with {} tasks", tasks) : ""));
    }
    RETURN_IF_ERROR(RemoveOne(name));
  } else if (!absl::IsNotFound(found.status())) {
    return found.status();
  }
  v1::CreateQueueRequest create;
  create.mutable_queue()->set_name(name);
  v1::QueueSettings& settings = *create.mutable_queue()->mutable_settings();
  settings.set_durability(options_.relaxed ? v1::DURABILITY_RELAXED : v1::DURABILITY_SYNC);
  if (options_.failing > 0) {
    v1::RetryPolicy& policy = *settings.mutable_retry_policy();
    SetProto(options_.backoff, policy.mutable_initial_backoff());
    SetProto(options_.backoff, policy.mutable_max_backoff());
  }
  if (options_.retention) SetProto(*options_.retention, settings.mutable_result_retention());
  return Call(context_, &AdminStub::CreateQueue, create).status();
}

absl::Status BenchQueue::Pause() {
  return ForEach([&](const std::string& name) { return Call(context_, &AdminStub::PauseQueue, name).status(); });
}

absl::Status BenchQueue::Resume() {
  return ForEach([&](const std::string& name) { return Call(context_, &AdminStub::ResumeQueue, name).status(); });
}

absl::StatusOr<uint64_t> BenchQueue::Completed() {
  uint64_t completed = 0;
  RETURN_IF_ERROR(ForEach([&](const std::string& name) -> absl::Status {
    ASSIGN_OR_RETURN(const v1::GetQueueResponse response, Call(context_, &AdminStub::GetQueue, name));
    completed += response.queue().stats().completed_total();
    return absl::OkStatus();
  }));
  return completed;
}

absl::StatusOr<bool> BenchQueue::WorkersConnected(int count) {
  v1::GetStatusRequest request;
  request.set_max_workers(1'000);
  ASSIGN_OR_RETURN(const v1::GetStatusResponse response, Call(context_, &AdminStub::GetStatus, request));
  int connected = 0;
  for (const v1::Worker& worker : response.workers()) {
    connected += worker.connected() && worker.queues_size() > 0 && worker.queues(0) == options_.QueueName(0) ? 1 : 0;
  }
  return connected >= count;
}

absl::Status BenchQueue::Remove() {
  while (made_ > 0) {
    RETURN_IF_ERROR(RemoveOne(options_.QueueName(static_cast<uint64_t>(made_ - 1))));
    --made_;
  }
  return absl::OkStatus();
}

absl::Status BenchQueue::RemoveOne(const std::string& name) {
  v1::DeleteQueueRequest request;
  request.set_name(name);
  request.set_force(true);
  absl::Status status;
  for (int i = 0; i < kDeleteTries; ++i) {
    status = Call(context_, &AdminStub::DeleteQueue, request).status();
    if (!absl::IsFailedPrecondition(status)) break;
    absl::SleepFor(absl::Milliseconds(100));
  }
  return status;
}

absl::StatusOr<BrokerUsage> BenchQueue::Usage() {
  ASSIGN_OR_RETURN(const v1::GetStatusResponse response, Call(context_, &AdminStub::GetStatus, SmallStatus()));
  const v1::BrokerStatus& broker = response.broker();
  return BrokerUsage{FromProto(broker.cpu_time()), broker.commit_count(), broker.sync_count(), broker.written_bytes(),
                     broker.memory_bytes()};
}

absl::StatusOr<std::string> BenchQueue::BrokerVersion() {
  ASSIGN_OR_RETURN(const v1::GetStatusResponse response, Call(context_, &AdminStub::GetStatus, SmallStatus()));
  return response.broker().version();
}

absl::StatusOr<Histogram> BenchQueue::MeasureRoundTrip() {
  Histogram times;
  for (int i = 0; i < kRoundTrips; ++i) {
    const BenchClock::time_point begin = BenchClock::now();
    RETURN_IF_ERROR(Call(context_, &AdminStub::GetQueue, options_.QueueName(0)).status());
    times.Add(absl::FromChrono(BenchClock::now() - begin));
  }
  return times;
}

}  // namespace penstock::cli
