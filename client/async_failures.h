#ifndef PENSTOCK_CLIENT_ASYNC_FAILURES_H_
#define PENSTOCK_CLIENT_ASYNC_FAILURES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <thread>
#include <utility>

#include "absl/status/status.h"
#include "common/mutex.h"

namespace penstock::internal {

// Collects the errors of asynchronous enqueues for Client::Flush. Thread-safe.
class AsyncFailures {
 public:
  // Exempts this thread's next enqueue, because a blocking call returns its error.
  class BlockingScope {
   public:
    BlockingScope() { blocking_ = true; }
    ~BlockingScope() { blocking_ = false; }
    BlockingScope(const BlockingScope&) = delete;
    BlockingScope& operator=(const BlockingScope&) = delete;
  };

  // Wraps the callback of an enqueue. Call it before middleware, which may enqueue too. False: the caller blocks.
  template <class Callback>
  bool Watch(size_t tasks, Callback& done) {
    if (std::exchange(blocking_, false)) return false;
    done = [this, caller = CurrentThread(), tasks, next = std::move(done)](auto result) {
      if (!result.ok()) Add(caller, tasks, result.status());
      next(std::move(result));
    };
    return true;
  }

  // Returns the first error and the number of failed tasks. Covers the failures that no call has returned, and those of
  // this thread's enqueues that only other threads have taken.
  absl::Status Take();
  // Logs the failures that Take has not returned, if they affect more than `logged` tasks.
  void LogUnreported(size_t logged);

 private:
  struct Caller {
    std::thread::id id;
    uint64_t serial = 0;  // distinguishes threads that reuse an id
  };
  struct Tally {
    size_t tasks = 0;
    absl::Status first = {};

    void Add(const Tally& other);
  };
  struct ThreadFailures {
    uint64_t serial = 0;
    Tally unreported = {};
    Tally taken_by_others = {};
  };

  static Caller CurrentThread();
  void Add(Caller caller, size_t tasks, const absl::Status& error);

  static inline thread_local bool blocking_ = false;
  Mutex mu_;
  Tally unreported_ ABSL_GUARDED_BY(mu_);
  std::map<std::thread::id, ThreadFailures> threads_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::internal

#endif  // PENSTOCK_CLIENT_ASYNC_FAILURES_H_
