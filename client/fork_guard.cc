#include "client/fork_guard.h"

#include <pthread.h>

#include <cstdlib>

namespace penstock {

ForkGuard::ForkGuard() {
  static const int error = pthread_atfork(nullptr, nullptr, [] { in_child_ = in_child_ || guards_ > 0; });
  if (error != 0) std::abort();  // out of memory
  ++guards_;
}

absl::Status ForkGuard::Error() {
  return absl::FailedPreconditionError(
      "this process was forked after its parent created a client, and gRPC does not survive a fork; call "
      "Client::Connect only after forking, or exec in the child");
}

}  // namespace penstock
