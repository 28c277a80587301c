#ifndef PENSTOCK_WORKER_MIDDLEWARE_THREAD_H_
#define PENSTOCK_WORKER_MIDDLEWARE_THREAD_H_

#include <pthread.h>

#include <functional>

#include "common/mutex.h"

namespace penstock {

// Runs the middleware of batches for one handler thread. Middleware keeps a task's values, such as its tenant or span,
// in thread-local variables, which the handler of the whole batch must not see. The two threads take turns.
class MiddlewareThread {
 public:
  using Job = std::function<void()>;  // must not throw

  MiddlewareThread();
  ~MiddlewareThread();
  MiddlewareThread(const MiddlewareThread&) = delete;
  MiddlewareThread& operator=(const MiddlewareThread&) = delete;

  // Runs `middleware` on this thread, and returns when it has.
  void Run(const Job& middleware);
  // For that middleware: runs `handler` on the thread that called Run, and returns when it has.
  void RunOnCaller(const Job& handler);

 private:
  void Serve();
  // Runs the job without the lock, and clears it.
  void Perform(const Job*& job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  Mutex mu_;
  CondVar changed_;
  // Guarded by mu_.
  const Job* middleware_ = nullptr;
  const Job* handler_ = nullptr;
  bool stopping_ = false;
  pthread_t thread_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_MIDDLEWARE_THREAD_H_
