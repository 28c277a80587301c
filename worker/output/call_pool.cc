#include "worker/output/call_pool.h"

#include <string>
#include <system_error>
#include <utility>

namespace penstock::worker_output {
namespace {

constexpr size_t kPoolThreadsMax = 32;

}  // namespace

absl::Status CallPool::Start() {
  MutexLock lock(mu_);
  return threads_.empty() ? AddThread() : absl::OkStatus();
}

absl::Status CallPool::AddThread() {
  if (stop_.stop_requested()) return absl::CancelledError("the worker has stopped");
  try {
    threads_.emplace_back([this] { Work(); });
  } catch (const std::system_error& error) {
    return absl::ResourceExhaustedError(std::string("cannot start a thread: ") + error.what());
  }
  return absl::OkStatus();
}

void CallPool::Post(Job job) {
  MutexLock lock(mu_);
  jobs_.push_back(std::move(job));
  if (busy_ + jobs_.size() > threads_.size() && threads_.size() < kPoolThreadsMax) {
    AddThread().IgnoreError();  // an existing thread runs the job later
  }
  changed_.Signal();
}

void CallPool::Stop() {
  stop_.request_stop();
  std::vector<std::thread> threads;
  {
    MutexLock lock(mu_);
    threads.swap(threads_);
    changed_.SignalAll();
  }
  for (std::thread& thread : threads) thread.join();
}

void CallPool::Work() {
  const std::stop_token stop = stop_.get_token();
  MutexLock lock(mu_);
  while (!stop.stop_requested()) {
    if (jobs_.empty()) {
      changed_.WaitFor(mu_, absl::Seconds(10));  // older versions of glibc can lose a signal
      continue;
    }
    Job job = std::move(jobs_.front());
    jobs_.pop_front();
    ++busy_;
    mu_.Unlock();
    const bool again = job(stop);
    mu_.Lock();
    --busy_;
    if (again) jobs_.push_back(std::move(job));
  }
}

}  // namespace penstock::worker_output
