#ifndef PENSTOCK_WORKER_OUTPUT_CALL_POOL_H_
#define PENSTOCK_WORKER_OUTPUT_CALL_POOL_H_

#include <cstddef>
#include <deque>
#include <functional>
#include <stop_token>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "common/mutex.h"

namespace penstock::worker_output {

// Makes blocking calls in the background, on threads that start on demand. Thread-safe.
class CallPool {
 public:
  // Returns true to be called again, after the jobs that are waiting.
  using Job = std::function<bool(const std::stop_token&)>;

  ~CallPool() { Stop(); }

  // Starts the first thread, unless it exists. Call it before Post.
  absl::Status Start();
  void Post(Job job);
  // Interrupts the running jobs and waits for them. Other jobs never run.
  void Stop();

 private:
  absl::Status AddThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Work();

  std::stop_source stop_;
  Mutex mu_;
  CondVar changed_;
  std::deque<Job> jobs_ ABSL_GUARDED_BY(mu_);
  std::vector<std::thread> threads_ ABSL_GUARDED_BY(mu_);
  size_t busy_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::worker_output

#endif  // PENSTOCK_WORKER_OUTPUT_CALL_POOL_H_
