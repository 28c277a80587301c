#include "broker/cluster/applier.h"

#include <algorithm>
#include <utility>

#include "broker/storage/applied.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Its owner has other work in between.
constexpr size_t kApplyBytes = 4 << 20;
constexpr uint64_t kLogFileBytesMin = 64 << 10;

}  // namespace

absl::StatusOr<std::unique_ptr<Applier>> Applier::Open(const ClusterFolder& folder, Store& store, uint64_t keep_bytes) {
  ASSIGN_OR_RETURN(const std::optional<uint8_t> partition, PartitionOf(store));
  ASSIGN_OR_RETURN(const Applied applied, ReadApplied(store, partition.value_or(0)));
  LogFiles::Options options{.folder = folder.log_path()};
  options.file_bytes = std::clamp(keep_bytes / 4, kLogFileBytesMin, options.file_bytes);
  ASSIGN_OR_RETURN(auto log, LogFiles::Open(std::move(options), {applied.sequence, applied.epoch, applied.hash}));
  if (log->discarded_bytes() > 0) {
    LogFor("cluster").warn("left out a torn or damaged part of the log bytes={}", log->discarded_bytes());
  }
  return std::unique_ptr<Applier>(new Applier(std::move(log), store, applied.sequence, keep_bytes));
}

absl::Status Applier::Apply(uint64_t sequence) {
  for (size_t bytes = 0; applied_ < sequence && bytes < kApplyBytes; ++applied_) {
    const std::optional<Entry> entry = log_->Read(applied_ + 1);
    if (!entry) return log_->failure();
    RETURN_IF_ERROR(store_.Commit(CommitBatch(*entry->operations), /*sync=*/false));
    bytes += entry->operations->size();
  }
  return absl::OkStatus();
}

absl::Status Applier::TrimTo(uint64_t keep_bytes, uint64_t needed_after) {
  const uint64_t wanted = log_->DropWaitsFor(keep_bytes);
  if (wanted == 0 || wanted > std::min(applied_, needed_after)) return absl::OkStatus();
  if (durable_ < wanted) {
    RETURN_IF_ERROR(store_.Commit(CommitBatch(), /*sync=*/true));
    durable_ = applied_;
  }
  log_->Drop(std::min(durable_, needed_after), keep_bytes);
  return log_->failure();
}

absl::StatusOr<uint64_t> LeaveCluster(const std::string& data_dir) {
  // Open would make a folder of a path that was mistyped.
  RETURN_IF_ERROR(DataDir::OpenReadOnly(data_dir).status());
  ASSIGN_OR_RETURN(const auto data, DataDir::Open(data_dir));
  const ClusterFolder folder(*data);
  ASSIGN_OR_RETURN(const bool in_cluster, folder.Exists());
  if (!in_cluster) return absl::FailedPreconditionError(fmt::format("{} belongs to no cluster", data->path()));
  RETURN_IF_ERROR(folder.Prepare());
  ASSIGN_OR_RETURN(const auto store, OpenRocksDbStore({.path = data->db_path()}, nullptr));
  ASSIGN_OR_RETURN(const auto applier, Applier::Open(folder, *store, 0));
  // The last of them may not count, but nobody was told that they do not.
  const uint64_t last = applier->log().last().sequence;
  while (applier->applied() < last) RETURN_IF_ERROR(applier->Apply(last));
  RETURN_IF_ERROR(store->Commit(CommitBatch(), /*sync=*/true));
  RETURN_IF_ERROR(folder.Remove());
  return last;
}

}  // namespace penstock::broker
