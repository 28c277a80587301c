#ifndef PENSTOCK_BROKER_API_TASKS_HISTORY_LOCATOR_H_
#define PENSTOCK_BROKER_API_TASKS_HISTORY_LOCATOR_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "broker/storage/history.h"
#include "common/mutex.h"
#include "common/status.h"

namespace penstock::broker {

// Remembers which history records have some given tasks. The tasks of one block can be spread over hundreds of records,
// which the reader of each task would otherwise search again. A record never gains a task. Thread-safe.
class HistoryLocator {
 public:
  explicit HistoryLocator(std::vector<TaskId> tasks) : tasks_(Sorted(std::move(tasks))) {}

  // Omits the records that are known to lack the task. REQUIRES: it is one of the given tasks.
  std::vector<HistoryAddress> Narrow(TaskId task, std::vector<HistoryAddress> addresses) const {
    MutexLock lock(mu_);
    size_t kept = 0;
    for (const HistoryAddress& address : addresses) {
      const auto record = records_.find(KeyOf(address));
      if (record == records_.end() || absl::c_linear_search(record->second, task)) addresses[kept++] = address;
    }
    addresses.resize(kept);
    return addresses;
  }

  absl::Status Note(const HistoryAddress& address, std::string_view body) {
    MutexLock lock(mu_);
    if (records_.size() >= kRecordsPerTask * tasks_.size() || records_.contains(KeyOf(address))) {
      return absl::OkStatus();
    }
    std::vector<TaskId> found;
    RETURN_IF_ERROR(VisitHistory(body, [this, &found](const FinishedTask& finished) {
      if (std::binary_search(tasks_.begin(), tasks_.end(), finished.task)) found.push_back(finished.task);
      return true;
    }));
    records_.emplace(KeyOf(address), std::move(found));
    return absl::OkStatus();
  }

 private:
  using Key = std::pair<uint32_t, uint64_t>;
  using Records = absl::flat_hash_map<Key, std::vector<TaskId>>;

  // Keeps the memory proportional to the number of watchers.
  static constexpr size_t kRecordsPerTask = 16;

  static Key KeyOf(const HistoryAddress& address) { return {address.bucket, address.sequence}; }
  static std::vector<TaskId> Sorted(std::vector<TaskId> tasks) {
    std::sort(tasks.begin(), tasks.end());
    return tasks;
  }

  const std::vector<TaskId> tasks_;
  mutable Mutex mu_;
  Records records_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_HISTORY_LOCATOR_H_
