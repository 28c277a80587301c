#ifndef PENSTOCK_WORKER_HOOKS_RUNNER_H_
#define PENSTOCK_WORKER_HOOKS_RUNNER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string_view>

#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock::worker_hooks {

// Runs hooks in the background, on threads that exist only while they have work. Thread-safe.
class Runner : public std::enable_shared_from_this<Runner> {
 public:
  explicit Runner(int max_threads) : max_threads_(static_cast<size_t>(max_threads)) {}

  // Calls a hook on this thread, and logs what it throws.
  void Call(std::string_view name, const std::function<void()>& hook) const;
  // Whether this thread is in Call.
  bool InsideHook() const;

  // Hooks with the same key run in order. `name` must be a literal.
  void Post(uint64_t key, std::string_view name, std::function<void()> hook);
  // Whether all posted hooks have returned.
  bool idle();
  // Waits for the posted hooks, and then drops and logs the rest.
  void Close(absl::Duration timeout);
  // Makes a current or later Close skip its wait.
  void Interrupt();

 private:
  struct Job {
    std::string_view name;
    std::function<void()> hook;
  };

  void Work();

  const size_t max_threads_;
  Mutex mu_;
  CondVar idle_;
  std::map<uint64_t, std::deque<Job>> jobs_ ABSL_GUARDED_BY(mu_);  // a running job stays at the front
  std::deque<uint64_t> ready_ ABSL_GUARDED_BY(mu_);                // keys without a running job
  size_t threads_ ABSL_GUARDED_BY(mu_) = 0;
  size_t backlog_to_log_ ABSL_GUARDED_BY(mu_) = 1'000;
  bool interrupted_ ABSL_GUARDED_BY(mu_) = false;
  bool closed_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace penstock::worker_hooks

#endif  // PENSTOCK_WORKER_HOOKS_RUNNER_H_
