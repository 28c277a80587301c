#ifndef PENSTOCK_BROKER_ENGINE_LOCAL_LOG_H_
#define PENSTOCK_BROKER_ENGINE_LOCAL_LOG_H_

#include "broker/engine/commit_log.h"
#include "broker/storage/store.h"
#include "common/clock.h"

namespace penstock::broker {

// Commits are safe when they are on this machine's disk: the store's own log.
class LocalLog final : public CommitLog {
 public:
  struct Options {
    // After so long without work an empty record is written. It says in the log that all before it was on disk, so that
    // damage to the last commit, too, is recognised as such at the next start (storage/disk/wal_recovery.h).
    absl::Duration seal_after = absl::Milliseconds(100);
    Time numbers_begin = CoreOptions().numbers_begin;
  };
  LocalLog(const Options& options, Store& store, const Clock& clock)
      : options_(options), store_(store), clock_(clock) {}

  absl::StatusOr<uint64_t> Begin(const Applied& applied, Time now) override;
  absl::Status Commit(const CoreBatch& batch, Written* written) override;
  absl::Duration UntilRest() const override;
  // Syncs what relaxed queues were promised, or, when there is nothing, seals.
  absl::Status Rest() override;
  bool owes_rest() const override { return unsynced_; }

 private:
  const Options options_;
  Store& store_;
  const Clock& clock_;
  // Writes that were acknowledged without fsync, since when.
  bool unsynced_ = false;
  absl::Duration unsynced_since_;
  // Nothing in the log says yet that what was written last is on disk.
  bool unsealed_ = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ENGINE_LOCAL_LOG_H_
