#include "worker/relay/kafka/prefetch.h"

#include <algorithm>
#include <string>

#include "common/logging.h"

namespace penstock::relay::kafka {
namespace {

constexpr char kInterceptorName[] = "penstock-prefetch";
constexpr int16_t kFetchApiKey = 1;
// What one response should occupy after decompression. It is small, because the next one may compress much better.
constexpr size_t kResponseBytes = 512 << 10;
// librdkafka's bookkeeping for a queued record.
constexpr size_t kRecordOverhead = 256;

// librdkafka has no function that changes a running client, but it reads both limits again for every fetch.
void SetLimit(rd_kafka_t* client, const char* name, size_t value) {
  char error[256];
  auto* conf = const_cast<rd_kafka_conf_t*>(rd_kafka_conf(client));
  if (rd_kafka_conf_set(conf, name, std::to_string(value).c_str(), error, sizeof(error)) != RD_KAFKA_CONF_OK) {
    LogFor("relay").warn("cannot limit the memory of a Kafka source error={}", std::string_view(error));
  }
}

}  // namespace

rd_kafka_resp_err_t Prefetch::Install(rd_kafka_conf_t* conf) {
  static constexpr auto kOnResponse = [](rd_kafka_t* client, int /*socket*/, const char* /*server*/,
                                         int32_t /*server_id*/, int16_t api_key, int16_t /*api_version*/,
                                         int32_t /*request_id*/, size_t bytes, int64_t /*round_trip*/,
                                         rd_kafka_resp_err_t /*error*/, void* self) {
    if (api_key == kFetchApiKey) static_cast<Prefetch*>(self)->CountResponse(client, bytes);
    return RD_KAFKA_RESP_ERR_NO_ERROR;
  };
  const auto on_new = [](rd_kafka_t* client, const rd_kafka_conf_t* /*conf*/, void* opaque, char* /*error*/,
                         size_t /*error_size*/) {
    const Prefetch& self = *static_cast<Prefetch*>(opaque);
    if (self.adapts_queue_) SetLimit(client, "queued.min.messages", 1'000);
    if (!self.adapts_fetch_) return RD_KAFKA_RESP_ERR_NO_ERROR;
    SetLimit(client, "fetch.max.bytes", kFetchMin);
    return rd_kafka_interceptor_add_on_response_received(client, kInterceptorName, kOnResponse, opaque);
  };
  return rd_kafka_conf_interceptor_add_on_new(conf, kInterceptorName, on_new, this);
}

void Prefetch::CountConsumed(rd_kafka_t* client, size_t records, size_t bytes) {
  if (records == 0) return;
  bytes += records * kRecordOverhead;
  MutexLock lock(mu_);
  if (adapts_queue_) SetLimit(client, "queued.min.messages", 1 + kQueueBytes * records / bytes);
  for (consumed_ += bytes; consumed_ > 2 * kQueueBytes; consumed_ /= 2) fetched_ /= 2;
}

void Prefetch::CountResponse(rd_kafka_t* client, size_t bytes) {
  MutexLock lock(mu_);
  // Without a backlog the size decays, so that the next backlog starts with small fetches.
  fetched_ = bytes >= fetch_size_ / 2 ? fetched_ + std::min(bytes, fetch_size_) : fetched_ - fetched_ / 16;
  // The queue was not full when this fetch began, so the earlier responses expanded to at most this size.
  const size_t expanded = consumed_ + kQueueBytes;
  fetch_size_ = std::clamp(kResponseBytes * fetched_ / expanded, kFetchMin, kResponseBytes / 2);
  SetLimit(client, "fetch.max.bytes", fetch_size_);
}

}  // namespace penstock::relay::kafka
