#ifndef PENSTOCK_WORKER_RELAY_KAFKA_HANDLE_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_HANDLE_H_

#include <librdkafka/rdkafka.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/mutex.h"
#include "worker/relay/kafka/config.h"
#include "worker/relay/kafka/positions.h"

namespace penstock::relay::kafka {

inline constexpr int kRequestTimeoutMs = 5'000;
// Counts compressed bytes. librdkafka decompresses a whole response at once, and zstd can expand it 4,000 times.
// Kafka returns at least one record batch, whatever its size.
inline constexpr size_t kFetchBytes = size_t{8} << 10U;
// A consumer stops fetching when the values of its prefetched records reach this size.
inline constexpr size_t kQueueBytes = size_t{8} << 20U;

inline bool HasFetchQueueBackoff() { return rd_kafka_version() >= 0x020200ff; }

struct Destroy {
  void operator()(rd_kafka_t* client) const { rd_kafka_destroy(client); }
  void operator()(rd_kafka_conf_t* conf) const { rd_kafka_conf_destroy(conf); }
  void operator()(rd_kafka_message_t* message) const { rd_kafka_message_destroy(message); }
  void operator()(rd_kafka_queue_t* queue) const { rd_kafka_queue_destroy(queue); }
  void operator()(const rd_kafka_group_list* groups) const { rd_kafka_group_list_destroy(groups); }
  void operator()(rd_kafka_topic_t* topic) const { rd_kafka_topic_destroy(topic); }
  void operator()(rd_kafka_topic_partition_list_t* list) const { rd_kafka_topic_partition_list_destroy(list); }
  void operator()(const rd_kafka_metadata_t* metadata) const { rd_kafka_metadata_destroy(metadata); }
};
template <class T>
using Owned = std::unique_ptr<T, Destroy>;

// Applies `defaults`, then the user's properties, then `overrides`. Reads the secret files again.
absl::StatusOr<Owned<rd_kafka_conf_t>> MakeConf(const TopicOptions& options, const Properties& defaults,
                                                const Properties& overrides = {});

// For properties with short values.
std::string GetProperty(const rd_kafka_conf_t* conf, const char* name);

// A librdkafka client. Its calls report only that they timed out, so this class adds the cause. Thread-safe after Open.
class Handle {
 public:
  using RebalanceCallback =
      std::function<void(rd_kafka_t*, rd_kafka_resp_err_t, const rd_kafka_topic_partition_list_t&)>;

  absl::Status Open(rd_kafka_type_t type, Owned<rd_kafka_conf_t> conf, RebalanceCallback on_rebalance = nullptr);
  rd_kafka_t* get() const { return client_.get(); }

  // Replaces each value, which is RD_KAFKA_OFFSET_BEGINNING, RD_KAFKA_OFFSET_END or a Unix time in ms, with an offset.
  // A time after the last record becomes RD_KAFKA_OFFSET_END. Sends one request to each leader, all at once.
  rd_kafka_resp_err_t ResolveOffsets(const std::string& topic, int timeout_ms, Offsets* offsets) const;
  // Before version 2.2, a fetcher that found the local queue full sleeps for up to 1 s, unless it gets another request.
  void WakeFetchers(const std::string& topic, const Offsets& partitions) const;

  // Converts a result. The cause is known only if the client has been polled since it occurred.
  absl::Status Check(rd_kafka_resp_err_t code, std::string_view action) const;

 private:
  static void OnError(rd_kafka_t* client, int code, const char* reason, void* opaque);
  static void OnRebalance(rd_kafka_t* client, rd_kafka_resp_err_t event, rd_kafka_topic_partition_list_t* partitions,
                          void* opaque);

  bool uses_scram_ = false;
  RebalanceCallback on_rebalance_;
  mutable Mutex mu_;
  std::string cause_ ABSL_GUARDED_BY(mu_);
  Owned<rd_kafka_t> client_;  // last, because its destruction runs callbacks
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_HANDLE_H_
