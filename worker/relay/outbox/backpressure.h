#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_BACKPRESSURE_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_BACKPRESSURE_H_

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "absl/time/time.h"

namespace penstock::relay::outbox {

inline constexpr size_t kBatchRowsMax = 1'000;

// Tracks the queues that do not accept whole batches, so that their rows do not hold up other queues.
class Backpressure {
 public:
  // Returns the queues to leave out of this poll.
  std::vector<std::string> BeginPoll(absl::Duration now);
  // Pauses the queue with exponential backoff. `blockage` is empty if waiting is enough. Returns whether to log the
  // cause.
  bool Pause(const std::string& queue, absl::Duration now, std::string blockage);
  void OnAccepted(const std::string& queue, size_t rows);

  size_t BatchRows(const std::string& queue) const;
  // The blockage of the first queue that has one, or empty.
  std::string Blockage() const;
  bool active() const { return !queues_.empty(); }

 private:
  struct Limit {
    bool paused = false;
    std::string blockage;
    size_t batch_rows = 1;
    absl::Duration backoff;
    absl::Duration resume_at;
    absl::Duration log_at = -absl::InfiniteDuration();
  };

  std::map<std::string, Limit> queues_;
  bool paused_in_last_poll_ = false;
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_BACKPRESSURE_H_
