#include "broker/engine/local_log.h"

#include <algorithm>

#include "broker/core/state/epochs.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// What a relaxed queue may lose when the power fails.
constexpr absl::Duration kRelaxedSync = absl::Milliseconds(100);

}  // namespace

absl::StatusOr<uint64_t> LocalLog::Begin(const Applied& applied, Time now) {
  return NextEpoch(applied.epoch, now, options_.numbers_begin);
}

absl::Status LocalLog::Commit(const CoreBatch& batch, Written* written) {
  const absl::Duration begin = clock_.Read().elapsed;
  // A relaxed batch is synced by the next that is not, or within 100 ms, whichever comes first.
  const bool overdue = unsynced_ && begin - unsynced_since_ >= kRelaxedSync;
  const bool sync = batch.effects.needs_sync || overdue;
  if (batch.sequence == 0) {
    // An answer may rest on what was written before it.
    if (!sync || !unsynced_) return absl::OkStatus();
    RETURN_IF_ERROR(Rest());
    written->synced = true;
    return absl::OkStatus();
  }
  RETURN_IF_ERROR(store_.Commit(batch.writes, sync));
  written->committed = true;
  written->synced = sync;
  written->latency = clock_.Read().elapsed - begin;
  unsealed_ = true;
  if (sync) {
    unsynced_ = false;
  } else if (!unsynced_) {
    unsynced_ = true;
    unsynced_since_ = begin;
  }
  return absl::OkStatus();
}

absl::Duration LocalLog::UntilRest() const {
  if (unsynced_) return std::max(kRelaxedSync - (clock_.Read().elapsed - unsynced_since_), absl::ZeroDuration());
  return unsealed_ ? options_.seal_after : absl::InfiniteDuration();
}

absl::Status LocalLog::Rest() {
  // With an empty batch everything written before is on disk.
  RETURN_IF_ERROR(store_.Commit(CommitBatch(), true));
  unsealed_ = unsynced_;  // written before that was known to be on disk
  unsynced_ = false;
  return absl::OkStatus();
}

}  // namespace penstock::broker
