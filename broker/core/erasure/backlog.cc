#include "broker/core/erasure/backlog.h"

#include "broker/core/state/checkpoint.h"
#include "broker/storage/records.h"
#include "penstock/internal/v1/erasure.pb.h"

namespace penstock::broker::erasure {

absl::StatusOr<Backlog> ReadBacklog(const StoreReader& store, const Keys& keys) {
  Backlog backlog;
  const auto sweep = GetRecord<records::SweepRecord>(store, Family::kMeta, keys.QueueSweep());
  if (!absl::IsNotFound(sweep.status())) RETURN_IF_ERROR(sweep.status());
  if (sweep.ok()) backlog.queues = sweep->current_size() + sweep->waiting_size();
  RETURN_IF_ERROR(ScanEach(store, Family::kIndex, keys.First('Z'), keys.Past('Z'), [&](auto key, auto value) {
    ++backlog.tasks;
    return OpenRecord<records::ErasureRecord>(key, value).status();
  }));
  return backlog;
}

}  // namespace penstock::broker::erasure
