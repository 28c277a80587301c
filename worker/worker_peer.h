#ifndef PENSTOCK_WORKER_WORKER_PEER_H_
#define PENSTOCK_WORKER_WORKER_PEER_H_

#include <functional>
#include <memory>

#include "worker/executor.h"
#include "worker/worker.h"

namespace penstock::internal {

// The access to a Worker that the helpers in worker/testing need. Defined in worker.cc.
class WorkerPeer {
 public:
  using ObserverWrapper = std::function<std::shared_ptr<Executor::Observer>(std::shared_ptr<Executor::Observer>)>;

  // A new worker with the same options and registrations, whose executor will report to `wrap(session)`.
  static std::unique_ptr<Worker> Copy(const Worker& worker, ObserverWrapper wrap);
  // REQUIRES: the worker has not started.
  static WorkerOptions& options(Worker& worker);
  // REQUIRES: the worker has started.
  static Executor& executor(Worker& worker);
  // Whether no task, outcome, hook or periodic declaration is pending. REQUIRES: the worker has started.
  static bool IsIdle(const Worker& worker);
};

}  // namespace penstock::internal

#endif  // PENSTOCK_WORKER_WORKER_PEER_H_
