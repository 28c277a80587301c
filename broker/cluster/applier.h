#ifndef PENSTOCK_BROKER_CLUSTER_APPLIER_H_
#define PENSTOCK_BROKER_CLUSTER_APPLIER_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/log_files.h"
#include "broker/cluster/repair/integrity.h"
#include "broker/storage/store.h"

namespace penstock::broker {

// A broker's log and its store: it copies commits from one to the other, and deletes log files that the store does not
// need any more. The store is written without a sync, since the log has the commits. One thread.
class Applier {
 public:
  // `store` and `integrity` outlive it. At least `keep_bytes` of the log stay, for brokers that were away.
  static absl::StatusOr<std::unique_ptr<Applier>> Open(const ClusterFolder& folder, Store& store,
                                                       repair::Integrity& integrity, uint64_t keep_bytes);

  // Applies commits up to this sequence, but only a few megabytes of them.
  absl::Status Apply(uint64_t sequence);
  // Deletes old log files, but none with a commit behind `needed_after`.
  absl::Status Trim(uint64_t needed_after) { return TrimTo(keep_bytes_, needed_after); }
  // For a disk that is nearly full. Keeps little of the log, except for the commits behind `wanted_after`.
  absl::Status MakeRoom(uint64_t wanted_after) { return TrimTo(keep_bytes_ / 16, wanted_after); }
  // Deletes the files with entries up to `sequence`, regardless of `keep_bytes`, but none with an entry after
  // `needed_after`. REQUIRES: as for LogFiles::SealThrough.
  absl::Status EraseThrough(uint64_t sequence, uint64_t needed_after);

  // Keeps a store that was found corrupt writable, in case no replica is intact. Aborted: it has to be reopened.
  absl::Status OnCorrupt();

  LogFiles& log() const { return *log_; }
  const Store& store() const { return store_; }
  // The sequence of the store.
  uint64_t applied() const { return applied_; }

 private:
  Applier(std::unique_ptr<LogFiles> log, Store& store, repair::Integrity& integrity, uint64_t applied,
          uint64_t keep_bytes)
      : log_(std::move(log)),
        store_(store),
        integrity_(integrity),
        opened_intact_(integrity.health() == StoreHealth::kIntact),
        keep_bytes_(keep_bytes),
        applied_(applied) {}

  // Once the store is unusable, writes to it are dropped: the log goes on until the store is replaced.
  absl::Status Write(const CommitBatch& batch, bool sync);
  absl::Status TrimTo(uint64_t keep_bytes, uint64_t needed_after);

  const std::unique_ptr<LogFiles> log_;
  Store& store_;
  repair::Integrity& integrity_;
  const bool opened_intact_;
  const uint64_t keep_bytes_;
  uint64_t applied_;
  uint64_t durable_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_APPLIER_H_
