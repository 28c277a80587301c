// shares BROKER GROUPS TASKS MICROSECONDS: how evenly groups share a real worker of 16 slots.
//
// Each group gets TASKS tasks. Their handlers sleep for 1 to 4 times MICROSECONDS, by their group, and time themselves;
// with 0 they do nothing, and are counted. Every 10 s in which all groups had tasks are compared.

#include <algorithm>
#include <cstdint>
#include <iostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/time/clock.h"
#include "client/client.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/worker.h"

namespace penstock {
namespace {

constexpr size_t kWindowSeconds = 10;

struct Load {
  size_t groups = 0;
  size_t tasks = 0;
  int64_t micros = 0;
};

class Tally {
 public:
  explicit Tally(const Load& load) : load_(load), runs_(load.groups) {}

  void Run(size_t group) {
    const absl::Duration began = ElapsedNow();
    absl::SleepFor(absl::Microseconds(load_.micros) * (1 + group % 4));
    const absl::Duration ended = ElapsedNow();
    MutexLock lock(mu_);
    if (over_) return;
    began_ = std::min(began_, began);
    const auto second = static_cast<size_t>(absl::ToInt64Seconds(ended - began_));
    if (used_.size() <= second) used_.resize(second + 1, std::vector<double>(load_.groups));
    used_[second][group] += load_.micros == 0 ? 1 : absl::ToDoubleSeconds(ended - began);
    over_ = ++runs_[group] == load_.tasks;
    if (over_) changed_.SignalAll();
  }

  // Waits until a group has run out. For each window: by how much the least served group is behind the most served.
  std::vector<double> Differences() {
    MutexLock lock(mu_);
    while (!over_) changed_.Wait(mu_);
    std::vector<double> differences;
    for (size_t end = kWindowSeconds; end < used_.size(); ++end) {
      std::vector<double> sums(load_.groups);
      for (size_t second = end - kWindowSeconds; second < end; ++second) {
        for (size_t group = 0; group < sums.size(); ++group) sums[group] += used_[second][group];
      }
      const auto [least, most] = std::minmax_element(sums.begin(), sums.end());
      differences.push_back(1 - *least / *most);
    }
    return differences;
  }

 private:
  const Load load_;
  Mutex mu_;
  CondVar changed_;
  bool over_ ABSL_GUARDED_BY(mu_) = false;
  absl::Duration began_ ABSL_GUARDED_BY(mu_) = absl::InfiniteDuration();
  std::vector<size_t> runs_ ABSL_GUARDED_BY(mu_);
  std::vector<std::vector<double>> used_ ABSL_GUARDED_BY(mu_);  // by second and group
};

absl::Status Fill(const std::string& broker, const std::string& queue, const Load& load) {
  ClientOptions options;
  options.broker = broker;
  ASSIGN_OR_RETURN(const auto client, Client::Connect(options));
  std::vector<NewTask> tasks;
  for (size_t number = 0; number < load.groups * load.tasks; ++number) {
    const std::string group = std::to_string(number % load.groups);
    tasks.push_back({queue, "share", group});
    tasks.back().options.group = group;
    if (tasks.size() < 1'000 && number + 1 < load.groups * load.tasks) continue;
    RETURN_IF_ERROR(client->EnqueueMany(std::exchange(tasks, {})).status());
  }
  return absl::OkStatus();
}

absl::Status Measure(const std::vector<std::string>& arguments) {
  Load load;
  if (arguments.size() != 4 || !absl::SimpleAtoi(arguments[1], &load.groups) ||
      !absl::SimpleAtoi(arguments[2], &load.tasks) || !absl::SimpleAtoi(arguments[3], &load.micros) ||
      load.groups * load.tasks == 0) {
    return absl::InvalidArgumentError("usage: shares BROKER GROUPS TASKS MICROSECONDS");
  }
  // What is left of an earlier run stays out of this one.
  const std::string queue = fmt::format("shares-{}", absl::ToUnixMillis(absl::Now()));
  RETURN_IF_ERROR(Fill(arguments[0], queue, load));
  Tally tally(load);
  WorkerOptions options = {.queues = {queue}, .concurrency = 16};
  options.broker = arguments[0];
  Worker worker(options);
  worker.RegisterRaw("share", [&](TaskContext&, std::string_view group) {
    tally.Run(std::stoul(std::string(group)));
    return Outcome::Done();
  });
  RETURN_IF_ERROR(worker.Start());
  const std::vector<double> differences = tally.Differences();
  if (differences.empty()) return absl::InvalidArgumentError("a group ran out within 10 s: give each more tasks");
  std::cout << fmt::format("{} windows of 10 s; in the worst the least served group is {:.1f} % behind\n",
                           differences.size(), 100 * *std::max_element(differences.begin(), differences.end()));
  return absl::OkStatus();
}

}  // namespace
}  // namespace penstock

int main(int argc, char** argv) {
  const absl::Status status = penstock::Measure({argv + 1, argv + argc});
  if (!status.ok()) std::cerr << status.message() << "\n";
  return status.ok() ? 0 : 1;
}
