#include "broker/core/usage/buckets.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "broker/core/usage/sizes.h"
#include "common/status.h"

namespace penstock::broker::usage {
namespace {

constexpr size_t kExpiredKeysPerBatch = 4'096;
constexpr std::string_view kBucketSize = "the size of a history bucket";

void StoreOpenBucket(CoreContext& context, QueueState* queue) {
  int64_t bytes = std::exchange(queue->totals.open_bytes, 0);
  if (bytes == 0) return;
  const std::string key = context.keys.BucketBytes(queue->totals.open_bucket, queue->id);
  const auto value = context.commit.Get(Family::kIndex, key);
  const auto stored = value.ok() ? DecodeBucketBytes(key, *value) : value.status();
  if (stored.ok()) {
    bytes += stored->bytes;
  } else if (!absl::IsNotFound(stored.status())) {
    context.Unreadable(stored.status(), kBucketSize);
  }
  if (bytes == 0) return context.commit.Delete(Family::kIndex, key);
  std::string body;
  PutSigned(&body, bytes);
  context.PutBody(Family::kIndex, key, body);
}

void AddToBucket(CoreContext& context, uint32_t bucket, QueueId id, int64_t bytes) {
  // An ended bucket is subtracted as a whole, and perhaps has been already.
  if (EndOfBucket(bucket) <= context.now.wall) return;
  QueueState* queue = context.state.FindQueue(id);
  if (queue == nullptr) return context.commit.Delete(Family::kIndex, context.keys.BucketBytes(bucket, id));
  if (queue->totals.open_bucket != bucket) StoreOpenBucket(context, queue);
  queue->totals.open_bucket = bucket;
  queue->totals.open_bytes += bytes;
  context.state.AddStoredBytes(queue, bytes);
}

}  // namespace

absl::StatusOr<BucketBytes> DecodeBucketBytes(std::string_view key, std::string_view value) {
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  Decoder position(key.substr(2));
  Decoder content(body);
  const BucketBytes decoded{position.Big32(), QueueId(position.Big32()), content.Signed()};
  if (!position.ok() || !content.ok()) return absl::DataLossError("the record is truncated");
  return decoded;
}

void CountNewHistory(CoreContext& context) {
  for (const OpenHistory::Record& record : context.history.records()) {
    for (const auto& [queue, bytes] : record.builder.stored_bytes()) {
      AddToBucket(context, record.address.bucket, queue, bytes);
    }
  }
}

void CountStoredHistory(CoreContext& context, std::string_view key, std::string_view value, int sign) {
  absl::btree_map<QueueId, int64_t> by_queue;
  const auto add = [&](const FinishedTask& task) {
    by_queue[task.queue] += StoredBytes(task);
    return true;
  };
  const auto body = OpenValue(key, value);
  const absl::Status status = body.ok() ? VisitHistory(*body, add) : body.status();
  if (!status.ok()) return context.Unreadable(status, "the size of a history record");
  for (const auto& [queue, bytes] : by_queue) AddToBucket(context, Keys::BucketOfHistory(key), queue, sign * bytes);
}

bool ExpireBuckets(CoreContext& context, uint32_t last) {
  std::vector<std::string> expired;
  const auto subtract = [&](std::string_view key, std::string_view value) {
    if (const auto stored = DecodeBucketBytes(key, value); stored.ok()) {
      context.state.AddStoredBytes(stored->queue, -stored->bytes);
    } else {
      context.Unreadable(stored.status(), kBucketSize);
    }
    expired.emplace_back(key);
    return expired.size() < kExpiredKeysPerBatch;
  };
  const absl::Status status = context.commit.Scan(Family::kIndex, context.keys.BucketBytes(0, QueueId()),
                                                  context.keys.BucketBytes(last + 1, QueueId()), subtract);
  if (!status.ok()) context.Unreadable(status, kBucketSize);
  for (const std::string& key : expired) context.commit.Delete(Family::kIndex, key);
  if (expired.size() == kExpiredKeysPerBatch) return false;
  for (const auto& [name, queue] : context.state.queues()) {
    if (queue->totals.open_bytes == 0 || queue->totals.open_bucket > last) continue;
    context.state.AddStoredBytes(queue.get(), -std::exchange(queue->totals.open_bytes, 0));
  }
  return true;
}

}  // namespace penstock::broker::usage
