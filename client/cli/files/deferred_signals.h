#ifndef PENSTOCK_CLIENT_CLI_FILES_DEFERRED_SIGNALS_H_
#define PENSTOCK_CLIENT_CLI_FILES_DEFERRED_SIGNALS_H_

#include <unistd.h>

#include <atomic>
#include <csignal>

#include "absl/status/status.h"

namespace penstock::cli {

// Defers SIGINT and SIGTERM until its destructor, so that a transfer can clean up. SIGALRM ends the process if that
// takes too long. At most one at a time.
class DeferredSignals {
 public:
  DeferredSignals() : before_int_(Defer(SIGINT)), before_term_(Defer(SIGTERM)) {}
  ~DeferredSignals() {
    std::signal(SIGINT, before_int_);
    std::signal(SIGTERM, before_term_);
    if (const int number = received_.exchange(0); number != 0) std::raise(number);
  }
  DeferredSignals(const DeferredSignals&) = delete;
  DeferredSignals& operator=(const DeferredSignals&) = delete;

  // Cancelled once a signal has arrived.
  static absl::Status Check() { return received_ == 0 ? absl::OkStatus() : absl::CancelledError("interrupted"); }

 private:
  using Handler = void (*)(int);
  static constexpr unsigned kCleanupSeconds = 3;

  static void Receive(int number) {
    if (received_.exchange(number) == 0) alarm(kCleanupSeconds);
  }
  static Handler Defer(int number) {
    const Handler before = std::signal(number, Receive);
    if (before == SIG_IGN) std::signal(number, SIG_IGN);
    return before;
  }

  static inline std::atomic<int> received_ = 0;
  const Handler before_int_;
  const Handler before_term_;
};

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_FILES_DEFERRED_SIGNALS_H_
