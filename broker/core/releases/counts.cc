#include "broker/core/releases/counts.h"

#include <string>

#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker::releases {

void Count(CoreContext& context, const records::TaskRecord& record, Change change) {
  if (record.release().empty()) return;
  // The tasks of a deleted queue are removed after its counts.
  QueueState* queue = context.state.FindQueue(QueueId(record.queue_id()));
  if (queue == nullptr) return;
  const std::string key = context.keys.PinnedCount(queue->id, record.release());
  uint64_t& count = queue->pinned[record.release()];
  if (change == Change::kRemove && count <= 1) {
    queue->pinned.erase(record.release());
    context.commit.Delete(Family::kMeta, key);
    return;
  }
  count = change == Change::kAdd ? count + 1 : count - 1;
  std::string body;
  PutVarint(&body, count);
  context.PutBody(Family::kMeta, key, body);
}

void DeleteCounts(CoreContext& context, const QueueState& queue) {
  for (const auto& [release, count] : queue.pinned) {
    context.commit.Delete(Family::kMeta, context.keys.PinnedCount(queue.id, release));
  }
}

absl::Status RestoreCount(std::string_view key, std::string_view value, CoreState* state) {
  constexpr size_t kReleaseOffset = 1 + 1 + 4;
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  Decoder decoder(body);
  const uint64_t count = decoder.Varint();
  if (!decoder.ok() || key.size() <= kReleaseOffset) return absl::DataLossError("the count of a release is corrupt");
  if (QueueState* queue = state->FindQueue(QueueId(Decoder(key.substr(2)).Big32()))) {
    queue->pinned[std::string(key.substr(kReleaseOffset))] = count;
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::releases
