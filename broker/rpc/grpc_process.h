#ifndef PENSTOCK_BROKER_RPC_GRPC_PROCESS_H_
#define PENSTOCK_BROKER_RPC_GRPC_PROCESS_H_

#include <thread>

#include "common/mutex.h"

namespace penstock::broker {

// What of gRPC 1.51 belongs to the process and not to a server:
//
// - Its threads for callbacks are half of the machine's processors, but at least two, and hand the connections to each
//   other at every event. With two processors one thread does more alone. So those
//   beyond half of the processors that we may use are kept in a callback that does not return.
// - They are kept awake: common/grpc/grpc_threads.h.
// - What only its environment tells it: see the source.
//
// One, in main: after the signals are blocked, which its threads inherit, and before any other thread or use of gRPC;
// it ends after them. No callback may block: there may be no other thread.
class GrpcProcess {
 public:
  GrpcProcess();
  ~GrpcProcess();

  // How many threads gRPC has for callbacks, and how many of them it should have, both of them at least 1.
  static int ThreadsOfGrpc();
  static int ThreadsWanted();

 private:
  // The callback that does not return.
  void KeepThread() ABSL_LOCKS_EXCLUDED(mu_);
  void KeepAwake() ABSL_LOCKS_EXCLUDED(mu_);

  Mutex mu_;
  CondVar changed_;
  bool ending_ ABSL_GUARDED_BY(mu_) = false;
  int kept_ ABSL_GUARDED_BY(mu_) = 0;  // threads
  std::thread waker_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_GRPC_PROCESS_H_
