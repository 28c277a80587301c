#include "worker/hooks/runner.h"

#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include "common/clock.h"
#include "common/logging.h"
#include "worker/exception_message.h"

namespace penstock::worker_hooks {
namespace {

thread_local const Runner* g_calling_runner = nullptr;

}  // namespace

void Runner::Call(std::string_view name, const std::function<void()>& hook) const {
  const Runner* const outer = std::exchange(g_calling_runner, this);
  try {
    hook();
  } catch (...) {
    LogFor("worker").error("a hook threw an exception hook={} error=\"{}\"", name,
                           internal::ExceptionMessage(std::current_exception()));
  }
  g_calling_runner = outer;
}

bool Runner::InsideHook() const { return g_calling_runner == this; }

void Runner::Post(uint64_t key, std::string_view name, std::function<void()> hook) {
  MutexLock lock(mu_);
  if (closed_) return LogFor("worker").error("the worker has stopped, so a hook does not run hook={}", name);
  std::deque<Job>& jobs = jobs_[key];
  jobs.push_back({name, std::move(hook)});
  if (jobs.size() > 1) return;
  ready_.push_back(key);
  if (ready_.size() >= backlog_to_log_) {
    backlog_to_log_ *= 2;
    LogFor("worker").warn("attempts fail faster than their hooks return, so memory use grows waiting={}",
                          ready_.size());
  }
  if (threads_ >= max_threads_) return;
  try {
    // Detached, so that a hook that never returns cannot keep the process alive.
    std::thread([self = shared_from_this()] { self->Work(); }).detach();
    ++threads_;
  } catch (const std::system_error& error) {
    LogFor("worker").error("cannot start a thread, so a hook is delayed reason=\"{}\"", error.what());
  }
}

void Runner::Work() {
  std::optional<uint64_t> key;
  while (true) {
    Job job;
    {
      MutexLock lock(mu_);
      if (key) {
        jobs_[*key].pop_front();
        if (jobs_[*key].empty()) {
          jobs_.erase(*key);
        } else {
          ready_.push_front(*key);
        }
      }
      if (closed_ || ready_.empty()) {
        --threads_;
        idle_.SignalAll();
        return;
      }
      key = ready_.front();
      ready_.pop_front();
      job = std::move(jobs_[*key].front());
    }
    Call(job.name, job.hook);
  }
}

bool Runner::idle() {
  MutexLock lock(mu_);
  return jobs_.empty();
}

void Runner::Close(absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  MutexLock lock(mu_);
  while (threads_ > 0 && !interrupted_ && ElapsedNow() < deadline) idle_.WaitFor(mu_, deadline - ElapsedNow());
  closed_ = true;
  if (jobs_.empty()) return;
  LogFor("worker").error("the worker stops with unfinished hooks; raise drain_grace attempts={}", jobs_.size());
}

void Runner::Interrupt() {
  MutexLock lock(mu_);
  interrupted_ = true;
  idle_.SignalAll();
}

}  // namespace penstock::worker_hooks
