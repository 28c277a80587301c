#ifndef PENSTOCK_WORKER_RELAY_KAFKA_VERIFIER_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_VERIFIER_H_

#include <cstdint>
#include <set>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "worker/relay/kafka/consumer.h"
#include "worker/relay/kafka/topic.h"
#include "worker/relay/source.h"

namespace penstock::relay::kafka {

// Stops a source whose topic was recreated or truncated. Verifying a partition costs a fetch, so that is put off until
// the partition has new records. In each function, `stored` is the entire cursor.
class Verifier {
 public:
  // `mismatches` holds the positions that are known to be invalid. It outlives reconnects.
  Verifier(const SourceOptions& options, SourceContext& context, Topic& topic, Positions& mismatches)
      : options_(options), context_(context), topic_(topic), mismatches_(mismatches) {}

  // Call at the start and regularly. Returns the end offsets of all partitions.
  absl::StatusOr<Offsets> CheckTopic(const Positions& stored);
  // Call before forwarding a batch.
  absl::Status CheckBatch(const Batch& batch, const Positions& stored);
  // Call when the consumer seeks.
  void Reset() { verified_.clear(); }

 private:
  Positions NextSample(const Positions& stored);
  absl::Status CheckSome(const Positions& selected, const Positions& stored);
  absl::Status CheckAll(const Positions& stored);

  const SourceOptions& options_;
  SourceContext& context_;
  Topic& topic_;
  Positions& mismatches_;
  std::set<int32_t> verified_;
  absl::Duration last_batch_;
  absl::Duration next_sample_ = -absl::InfiniteDuration();
  int32_t last_sampled_ = -1;
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_VERIFIER_H_
