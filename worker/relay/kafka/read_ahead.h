#ifndef PENSTOCK_WORKER_RELAY_KAFKA_READ_AHEAD_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_READ_AHEAD_H_

#include <optional>
#include <thread>

#include "absl/status/statusor.h"
#include "common/mutex.h"
#include "worker/relay/kafka/consumer.h"

namespace penstock::relay::kafka {

// Polls the next batch of a backlog while the caller commits the previous one. It keeps its thread, because with glibc
// a series of threads would leave free memory in many arenas.
class ReadAhead {
 public:
  explicit ReadAhead(Consumer& consumer) : consumer_(consumer) {}
  ~ReadAhead();

  // Until the next call of Take, the consumer is being polled.
  void Start();
  // Waits for the batch. Returns nullopt without a preceding Start.
  std::optional<absl::StatusOr<Batch>> Take();

 private:
  void Run();
  bool AwaitStart();

  Consumer& consumer_;
  Mutex mu_;
  CondVar changed_;
  bool polling_ ABSL_GUARDED_BY(mu_) = false;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<absl::StatusOr<Batch>> batch_ ABSL_GUARDED_BY(mu_);
  std::thread thread_{&ReadAhead::Run, this};
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_READ_AHEAD_H_
