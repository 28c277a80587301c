#ifndef PENSTOCK_CLIENT_FORK_GUARD_H_
#define PENSTOCK_CLIENT_FORK_GUARD_H_

#include <atomic>
#include <memory>

#include "absl/status/status.h"

namespace penstock {

// Detects a fork while gRPC is in use. The child has none of gRPC's threads, and would write requests and tokens to the
// parent's sockets, or to whatever has reused their descriptors.
class ForkGuard {
 public:
  // Covers the forks during the guard's lifetime.
  ForkGuard();
  ~ForkGuard() { --guards_; }
  ForkGuard(const ForkGuard&) = delete;
  ForkGuard& operator=(const ForkGuard&) = delete;

  // Covers all later forks, because gRPC's callback threads are never stopped.
  static void KeepForever() { static const ForkGuard guard; }

  static bool InChild() { return in_child_; }
  static absl::Status Error();

 private:
  static inline std::atomic<int> guards_ = 0;
  static inline bool in_child_ = false;  // set while the child has one thread
};

// In a forked child, a destructor would wait for missing threads and cancel the parent's calls.
struct DeleteUnlessForked {
  void operator()(const auto* object) const {
    if (!ForkGuard::InChild()) delete object;
  }
};

template <class T>
using ParentOwned = std::unique_ptr<T, DeleteUnlessForked>;

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_FORK_GUARD_H_
