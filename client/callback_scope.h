#ifndef PENSTOCK_CLIENT_CALLBACK_SCOPE_H_
#define PENSTOCK_CLIENT_CALLBACK_SCOPE_H_

#include "absl/status/status.h"

namespace penstock {

// Marks, while it lives, that this thread runs a callback of an enqueue or a wait. gRPC has few threads for the
// answers of all clients of a process: a callback that blocked could wait for an answer which its own thread must
// bring. So what would block looks here first. Scopes may nest.
class CallbackScope {
 public:
  // `owner` is the object that waits for this callback when it stops.
  explicit CallbackScope(const void* owner = nullptr) : owner_(owner), outer_(innermost_) { innermost_ = this; }
  ~CallbackScope() { innermost_ = outer_; }
  CallbackScope(const CallbackScope&) = delete;
  CallbackScope& operator=(const CallbackScope&) = delete;

  // FailedPrecondition inside a callback.
  static absl::Status CheckMayBlock() {
    if (!Inside()) return absl::OkStatus();
    return absl::FailedPreconditionError(
        "blocking calls are not allowed in a client callback, whose thread delivers responses; use EnqueueAsync, "
        "EnqueueManyAsync or WaitAsync instead, or make the call on another thread");
  }
  static bool Inside() { return innermost_ != nullptr; }
  static bool InsideOf(const void* owner) {
    for (const CallbackScope* scope = innermost_; scope != nullptr; scope = scope->outer_) {
      if (scope->owner_ == owner) return true;
    }
    return false;
  }

 private:
  static inline thread_local const CallbackScope* innermost_ = nullptr;
  const void* const owner_;
  const CallbackScope* const outer_;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_CALLBACK_SCOPE_H_
