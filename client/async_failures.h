#ifndef PENSTOCK_CLIENT_ASYNC_FAILURES_H_
#define PENSTOCK_CLIENT_ASYNC_FAILURES_H_

#include <cstddef>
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

  // Wraps the callback of an enqueue. Call it before middleware, which may enqueue too.
  template <class Callback>
  void Watch(size_t tasks, Callback& done) {
    if (std::exchange(blocking_, false)) return;
    done = [this, tasks, next = std::move(done)](auto result) {
      if (!result.ok()) Add(tasks, result.status());
      next(std::move(result));
    };
  }

  // Returns the first error since the previous call, with the number of affected tasks.
  absl::Status Take();

 private:
  void Add(size_t tasks, const absl::Status& error);

  static inline thread_local bool blocking_ = false;
  Mutex mu_;
  size_t tasks_ ABSL_GUARDED_BY(mu_) = 0;
  absl::Status first_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::internal

#endif  // PENSTOCK_CLIENT_ASYNC_FAILURES_H_
