#ifndef PENSTOCK_BROKER_ENGINE_ENQUEUE_PACE_H_
#define PENSTOCK_BROKER_ENGINE_ENQUEUE_PACE_H_

#include "absl/time/time.h"

namespace penstock::broker {

// How many tasks one enqueue stream may have under way before it is read no further. With more the batches are larger,
// which is best while nothing but enqueueing goes on. While workers are served, too, producers who get so far ahead
// only make everybody wait, workers and other producers, and build up a backlog that has to be written to disk twice.
// Then it is as many as keep a fast disk at work, and more on a slow one, whose commits take longer.
//
// The engine's thread only.
class EnqueuePace {
 public:
  static constexpr int kTasksMax = 4'096;
  // Measured with producers and workers on two processors: fewer cost throughput, more cost latency and bring none.
  static constexpr int kTasksBesideWorkers = 256;

  explicit EnqueuePace(int tasks_beside_workers = kTasksBesideWorkers) : tasks_beside_workers_(tasks_beside_workers) {}

  // A turn of the engine took commands, some of them from workers or none.
  void OnTurn(bool with_workers);
  // Since the last call so many commits were written, which took so long together.
  void OnCommits(int count, absl::Duration took);

  int tasks() const;

 private:
  const int tasks_beside_workers_;
  double with_workers_ = 0;  // share of the last turns
  absl::Duration commit_;    // how long one takes, of the last ones
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ENGINE_ENQUEUE_PACE_H_
