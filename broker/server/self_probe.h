#ifndef PENSTOCK_BROKER_SERVER_SELF_PROBE_H_
#define PENSTOCK_BROKER_SERVER_SELF_PROBE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <thread>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock::broker {

// For health, metrics and the status. Since the broker started.
struct SelfProbeFigures {
  std::string failure;  // how the last probe failed; empty: it did not, or there was none yet
  uint64_t probes = 0;
  uint64_t failed = 0;
};

// Asks the broker again and again, on a thread of its own, whether it answers on its own port: a process may look alive
// and be deaf. While it does, the service manager is told that it lives; when it no longer is, it starts the broker
// anew. Owned by the server, stopped before what it asks.
class SelfProbe {
 public:
  // `interval`: from the begin of one probe to the next, and the time of each. `probe` gets the time that it may take,
  // and says how it ended; FailedPrecondition: not well, but a restart would not help. `alive` is called after each
  // probe, unless a restart might help. Both on a thread with all signals blocked.
  SelfProbe(absl::Duration interval, std::function<absl::Status(absl::Duration time)> probe,
            std::function<void()> alive)
      : interval_(interval), probe_(std::move(probe)), alive_(std::move(alive)) {}
  ~SelfProbe() { Stop(); }

  // Asks for the first time. Once at most.
  void Start();
  // Any thread.
  SelfProbeFigures figures() const;
  // Returns when no probe runs any more; one that does may take its time. Safe twice and without Start.
  void Stop();

 private:
  void Run();
  void Note(const absl::Status& answered);

  const absl::Duration interval_;
  const std::function<absl::Status(absl::Duration)> probe_;
  const std::function<void()> alive_;

  mutable Mutex mu_;
  CondVar changed_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  SelfProbeFigures figures_ ABSL_GUARDED_BY(mu_);
  std::thread thread_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_SELF_PROBE_H_
