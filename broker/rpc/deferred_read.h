#ifndef PENSTOCK_BROKER_RPC_DEFERRED_READ_H_
#define PENSTOCK_BROKER_RPC_DEFERRED_READ_H_

// gRPC 1.51 sends a WINDOW_UPDATE in a packet of its own when a stream starts a read, unless a write has carried that
// update since the previous read. Reading after the response therefore halves the packets to a peer that waits for it.

#include <cstdint>
#include <functional>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock::broker {

class DeferredRead;

// Starts the reads that have been deferred for one to two periods, so that a stalled disk hides no heartbeat. All
// streams of a server share it, because an alarm per read would cost as much as the packet.
class DeferredReadTimer {
 public:
  explicit DeferredReadTimer(absl::Duration period = absl::Milliseconds(25));
  ~DeferredReadTimer();

  void Add(std::weak_ptr<DeferredRead> read, uint64_t serial);

 private:
  using Entries = std::vector<std::pair<std::weak_ptr<DeferredRead>, uint64_t>>;

  void Run();

  const absl::Duration period_;
  Mutex mu_;
  CondVar changed_;
  Entries added_ ABSL_GUARDED_BY(mu_);
  bool idle_ ABSL_GUARDED_BY(mu_) = false;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::thread thread_;
};

// One stream's next read. Thread-safe.
class DeferredRead : public std::enable_shared_from_this<DeferredRead> {
 public:
  explicit DeferredRead(DeferredReadTimer& timer) : timer_(timer) {}

  // Calls `start`, with a lock held, after the next write or a timeout. After a timeout, a growing number of reads
  // start immediately.
  void Defer(std::function<void()> start);
  void OnWritten();
  void OnTimeout(uint64_t serial);
  // Discards the read. Its function is not running when this returns.
  void Cancel();

 private:
  DeferredReadTimer& timer_;
  Mutex mu_;
  std::function<void()> start_ ABSL_GUARDED_BY(mu_);
  uint64_t serial_ ABSL_GUARDED_BY(mu_) = 0;
  int backoff_ ABSL_GUARDED_BY(mu_) = 0;
  int immediate_reads_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_DEFERRED_READ_H_
