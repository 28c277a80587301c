#include "broker/cluster/applier.h"

#include <algorithm>
#include <utility>

#include "broker/storage/applied.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

// Its owner has other work in between.
constexpr size_t kApplyBytes = 4 << 20;
constexpr uint64_t kLogFileBytesMin = 64 << 10;

}  // namespace

absl::StatusOr<std::unique_ptr<Applier>> Applier::Open(const ClusterFolder& folder, Store& store,
                                                       repair::Integrity& integrity, uint64_t keep_bytes) {
  LogFiles::Options options{.folder = folder.log_path()};
  options.file_bytes = std::clamp(keep_bytes / 4, kLogFileBytesMin, options.file_bytes);
  if (integrity.health() == StoreHealth::kUnusable) {
    ASSIGN_OR_RETURN(auto log, LogFiles::OpenWithoutStore(std::move(options)));
    const uint64_t base = log->base().sequence;
    return std::unique_ptr<Applier>(new Applier(std::move(log), store, integrity, base, keep_bytes));
  }
  ASSIGN_OR_RETURN(const std::optional<uint8_t> partition, PartitionOf(store));
  ASSIGN_OR_RETURN(const Applied applied, ReadApplied(store, partition.value_or(0)));
  ASSIGN_OR_RETURN(auto log, LogFiles::Open(std::move(options), {applied.sequence, applied.epoch, applied.hash}));
  if (log->discarded_bytes() > 0) {
    LogFor("cluster").warn("skipped a torn or corrupt part of the log bytes={}", log->discarded_bytes());
  }
  return std::unique_ptr<Applier>(new Applier(std::move(log), store, integrity, applied.sequence, keep_bytes));
}

absl::Status Applier::Write(const CommitBatch& batch, bool sync) {
  if (integrity_.health() == StoreHealth::kUnusable) return absl::OkStatus();
  absl::Status status = store_.Commit(batch, sync);
  if (!repair::IsCorruption(status)) return status;
  integrity_.Report(opened_intact_ ? StoreHealth::kCorrupt : StoreHealth::kUnusable, ToStd(status.message()));
  return opened_intact_ ? absl::AbortedError("the store is corrupt, but may be usable with compactions disabled")
                        : absl::OkStatus();
}

absl::Status Applier::OnCorrupt() {
  if (!opened_intact_) return absl::OkStatus();
  RETURN_IF_ERROR(Write(CommitBatch(), /*sync=*/false));
  const absl::Status disabled = DisableCompactions(store_);
  return disabled.ok() ? disabled : absl::AbortedError(disabled.message());
}

absl::Status Applier::Apply(uint64_t sequence) {
  if (integrity_.health() == StoreHealth::kUnusable) applied_ = std::max(applied_, sequence);
  for (size_t bytes = 0; applied_ < sequence && bytes < kApplyBytes; ++applied_) {
    const std::optional<Entry> entry = log_->Read(applied_ + 1);
    if (!entry) return log_->failure();
    RETURN_IF_ERROR(Write(CommitBatch(*entry->operations), /*sync=*/false));
    bytes += entry->operations->size();
  }
  return absl::OkStatus();
}

absl::Status Applier::EraseThrough(uint64_t sequence, uint64_t needed_after) {
  const uint64_t last = log_->SealThrough(sequence);
  if (last > std::min(applied_, needed_after)) return log_->failure();
  RETURN_IF_ERROR(Write(CommitBatch(), /*sync=*/true));
  durable_ = applied_;
  log_->Drop(last, /*keep_bytes=*/0);
  return log_->SyncNames();
}

absl::Status Applier::TrimTo(uint64_t keep_bytes, uint64_t needed_after) {
  const uint64_t wanted = log_->DropWaitsFor(keep_bytes);
  if (wanted == 0 || wanted > std::min(applied_, needed_after)) return absl::OkStatus();
  if (durable_ < wanted) {
    RETURN_IF_ERROR(Write(CommitBatch(), /*sync=*/true));
    durable_ = applied_;
  }
  log_->Drop(std::min(durable_, needed_after), keep_bytes);
  return log_->failure();
}

}  // namespace penstock::broker
