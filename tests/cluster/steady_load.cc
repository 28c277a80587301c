// steady_load BROKERS QUEUE [CA CERT KEY]: a service and a worker that use a cluster until standard input ends.
//
// It prints "gap FROM TO" for each pause between acknowledgements of more than 100 ms, in seconds of CLOCK_BOOTTIME,
// and answers each line of input by "flows" once a task that was enqueued after it has been run. At the end it waits
// for all tasks, and prints what became of them.

#include <atomic>
#include <iostream>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/time/clock.h"
#include "client/client.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "fmt/format.h"
#include "worker/worker.h"

namespace penstock {
namespace {

constexpr absl::Duration kEvery = absl::Milliseconds(5);
constexpr absl::Duration kGap = absl::Milliseconds(100);
// Longer than a takeover, so that some handlers run all through one.
constexpr absl::Duration kLongRun = absl::Seconds(5);
constexpr size_t kLongEvery = 200;
constexpr absl::Duration kPatience = absl::Minutes(5);

class SteadyLoad {
 public:
  explicit SteadyLoad(std::string queue) : queue_(std::move(queue)) {}

  void Produce(Client& client) {
    while (!ending_) {
      const size_t number = Add();
      client.EnqueueAsync({queue_, "steady", std::to_string(number) + std::string(200, ' ')},
                          [this, number](const absl::StatusOr<EnqueueResult>& result) { OnAnswer(number, result); });
      absl::SleepFor(kEvery);
    }
  }

  Outcome Handle(const TaskContext& context, std::string_view payload) {
    const size_t number = std::stoul(std::string(payload));
    if (number % kLongEvery == kLongEvery - 1) absl::SleepFor(kLongRun);
    MutexLock lock(mu_);
    tasks_.at(number).runs.push_back(context.id());
    later_attempts_ += context.attempt() > 1;
    newest_run_ = std::max(newest_run_, number);
    changed_.SignalAll();
    return Outcome::Done();
  }

  void AwaitFlow() {
    MutexLock lock(mu_);
    for (const size_t first = std::max<size_t>(tasks_.size(), 1); newest_run_ < first;) changed_.Wait(mu_);
    std::cout << "flows" << std::endl;
  }

  void End() { ending_ = true; }

  absl::Status Report(Client& client) {
    const absl::Duration deadline = ElapsedNow() + kPatience;
    {
      MutexLock lock(mu_);
      while (answers_ < tasks_.size()) changed_.Wait(mu_);
    }
    // The broker's own count says when it has nothing left, also if it has lost tasks.
    QueueInfo stats;
    do {
      absl::SleepFor(kGap);
      const absl::StatusOr<QueueInfo> queue = client.Queues().Get(queue_);
      if (!queue.ok()) return queue.status();
      stats = *queue;
    } while (stats.available + stats.running + stats.retryable > 0 && ElapsedNow() < deadline);
    size_t acknowledged = 0, lost = 0, stored_twice = 0, run_again = 0;
    MutexLock lock(mu_);
    for (const Task& task : tasks_) {
      const std::set<TaskId> ids(task.runs.begin(), task.runs.end());
      acknowledged += task.id != TaskId();
      lost += task.id != TaskId() && !ids.contains(task.id);
      stored_twice += ids.size() > 1;
      run_again += task.runs.size() - ids.size();
    }
    std::cout << fmt::format(
        "end sent={} acknowledged={} stored={} completed={} lost={} stored_twice={} run_again={} later_attempts={}\n",
        tasks_.size(), acknowledged, stats.enqueued_total, stats.completed_total, lost, stored_twice, run_again,
        later_attempts_);
    return absl::OkStatus();
  }

 private:
  struct Task {
    TaskId id;  // as acknowledged
    std::vector<TaskId> runs;
  };

  size_t Add() {
    MutexLock lock(mu_);
    tasks_.emplace_back();
    return tasks_.size() - 1;
  }

  void OnAnswer(size_t number, const absl::StatusOr<EnqueueResult>& result) {
    MutexLock lock(mu_);
    ++answers_;
    changed_.SignalAll();
    if (!result.ok()) {
      std::cerr << "task " << number << ": " << result.status() << "\n";
      return;
    }
    tasks_[number].id = result->id;
    const absl::Duration now = ElapsedNow();
    if (const absl::Duration before = std::exchange(acknowledged_at_, now); now - before > kGap) {
      std::cout << fmt::format("gap {:.3f} {:.3f}", absl::ToDoubleSeconds(before), absl::ToDoubleSeconds(now))
                << std::endl;
    }
  }

  const std::string queue_;
  std::atomic<bool> ending_ = false;
  Mutex mu_;
  CondVar changed_;
  std::vector<Task> tasks_ ABSL_GUARDED_BY(mu_);
  size_t answers_ ABSL_GUARDED_BY(mu_) = 0;
  size_t newest_run_ ABSL_GUARDED_BY(mu_) = 0;
  size_t later_attempts_ ABSL_GUARDED_BY(mu_) = 0;
  absl::Duration acknowledged_at_ ABSL_GUARDED_BY(mu_) = ElapsedNow();
};

absl::Status RunLoad(std::vector<std::string> arguments) {
  arguments.resize(5);
  ClientOptions options;
  WorkerOptions work = {.queues = {arguments[1]}, .concurrency = 32};
  options.timeout = kPatience;
  work.broker = options.broker = arguments[0];
  work.ca_file = options.ca_file = arguments[2];
  work.cert_file = options.cert_file = arguments[3];
  work.key_file = options.key_file = arguments[4];
  SteadyLoad load(arguments[1]);
  const auto client = Client::Connect(options);
  if (!client.ok()) return client.status();
  Worker worker(work);
  worker.RegisterRaw("steady",
                     [&](TaskContext& context, std::string_view payload) { return load.Handle(context, payload); });
  if (const absl::Status started = worker.Start(); !started.ok()) return started;
  std::thread producer([&] { load.Produce(**client); });
  for (std::string line; std::getline(std::cin, line);) load.AwaitFlow();
  load.End();
  producer.join();
  return load.Report(**client);
}

}  // namespace
}  // namespace penstock

int main(int argc, char** argv) {
  const absl::Status status = penstock::RunLoad({argv + 1, argv + argc});
  if (!status.ok()) std::cerr << "steady_load: " << status << "\n";
  return status.ok() ? 0 : 1;
}
