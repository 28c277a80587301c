#ifndef PENSTOCK_CLIENT_PENDING_ENQUEUES_H_
#define PENSTOCK_CLIENT_PENDING_ENQUEUES_H_

#include <cstddef>
#include <cstdint>
#include <map>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock {

// Counts the tasks that a client has in flight, for Flush and the destructor. Thread-safe.
class PendingEnqueues {
 public:
  struct Ticket {
    uint64_t generation = 0;
    size_t tasks = 0;
  };

  Ticket Begin(size_t tasks);
  // Call these before and after the enqueue's callback.
  void OnResult(Ticket ticket, const absl::Status& status);
  void End(Ticket ticket);

  // Waits for the enqueues that began before this call, and returns how many of their tasks are still in flight.
  size_t Await(absl::Duration timeout);

  void StartClosing();
  // Logs the enqueues that have failed since StartClosing, and returns the number of their tasks.
  size_t LogLosses();

 private:
  Mutex mu_;
  CondVar ended_;
  uint64_t generation_ ABSL_GUARDED_BY(mu_) = 0;           // each Await starts a new one
  std::map<uint64_t, size_t> tasks_ ABSL_GUARDED_BY(mu_);  // by generation
  bool closing_ ABSL_GUARDED_BY(mu_) = false;
  size_t lost_ ABSL_GUARDED_BY(mu_) = 0;
  absl::Status first_loss_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_PENDING_ENQUEUES_H_
