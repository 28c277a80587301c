#ifndef PENSTOCK_WORKER_RELAY_KAFKA_PREFETCH_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_PREFETCH_H_

#include <cstddef>
#include <cstdint>

#include "common/mutex.h"
#include "worker/relay/kafka/handle.h"

namespace penstock::relay::kafka {

// Limits the memory of the records that a consumer fetches ahead. No fixed configuration can: librdkafka decompresses
// an entire response at once, fetch.max.bytes counts compressed bytes, and the queue's byte limit omits keys and
// headers. This class adapts fetch.max.bytes and queued.min.messages to the records, unless the user has set them.
class Prefetch {
 public:
  static constexpr size_t kQueueBytes = 8 << 20;

  explicit Prefetch(const Properties& user_properties)
      : adapts_fetch_(!user_properties.contains("fetch.max.bytes")),
        adapts_queue_(!user_properties.contains("queued.min.messages")) {}

  // This object must outlive the client that is created from `conf`.
  rd_kafka_resp_err_t Install(rd_kafka_conf_t* conf);
  // Call with the uncompressed size of the records that have left the client's queue.
  void CountConsumed(rd_kafka_t* client, size_t records, size_t bytes);

 private:
  static constexpr size_t kFetchMin = 1 << 10;

  void CountResponse(rd_kafka_t* client, size_t bytes);

  const bool adapts_fetch_;
  const bool adapts_queue_;
  Mutex mu_;
  size_t fetch_size_ ABSL_GUARDED_BY(mu_) = kFetchMin;
  // Recent traffic, before and after decompression.
  size_t fetched_ ABSL_GUARDED_BY(mu_) = 0;
  size_t consumed_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_PREFETCH_H_
