#include "broker/storage/disk/rocksdb_watch.h"

#include "absl/time/clock.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/storage_files.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {

absl::Status RocksDbWatch::fatal() const {
  MutexLock lock(mu_);
  return fatal_;
}

absl::Status RocksDbWatch::health() const {
  MutexLock lock(mu_);
  return fatal_.ok() ? disk_full_ : fatal_;
}

absl::Status RocksDbWatch::CommitFailed(const absl::Status& status) {
  if (!absl::IsResourceExhausted(status)) return Condemn(status);
  // RocksDB would go on by itself when there is space again, but not safely in 7.8: as long as its memtables are empty
  // it writes behind what has failed in the same log, with the same sequence numbers (a start would replay both), or
  // runs into an assertion.
  MutexLock lock(mu_);
  if (fatal_.ok()) fatal_ = status;
  return fatal_;
}

absl::Status RocksDbWatch::Condemn(const absl::Status& status) {
  MutexLock lock(mu_);
  if (fatal_.ok()) {
    // Damage that a compaction meets is there after a restart, too.
    const bool damaged = absl::IsDataLoss(status);
    const std::string text =
        fmt::format("the store {}: {}", damaged ? "is corrupt and cannot continue" : "failed and must be reopened",
                    ToStd(status.message()));
    fatal_ = damaged ? WithDamageAdvice(absl::DataLossError(text)) : absl::UnavailableError(text);
    LogFor("store").error("{}", text);
  }
  return fatal_;
}

void RocksDbWatch::AllowCompactions() {
  MutexLock lock(mu_);
  compactions_allowed_ = true;
  allowed_.SignalAll();
}

void RocksDbWatch::OnCompactionBegin(rocksdb::DB*, const rocksdb::CompactionJobInfo&) {
  // Not for ever: if opening fails after this, RocksDB waits for its compactions before it says so.
  constexpr absl::Duration kAtMost = absl::Seconds(1);
  MutexLock lock(mu_);
  while (!compactions_allowed_ && allowed_.WaitFor(mu_, kAtMost)) {
  }
}

void RocksDbWatch::OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* error) {
  const absl::Status status = ToStatus(*error);
  LogFor("store").error("background error reason={} severity={} error=\"{}\"", static_cast<int>(reason),
                        static_cast<int>(error->severity()), ToStd(status.message()));
  // RocksDB retries after a soft error: a compaction that found no space. Every other error requires reopening the
  // store, because resuming (DBImpl::ResumeImpl) has assertions that a further error can violate.
  if (error->severity() == rocksdb::Status::Severity::kHardError) {
    *error = rocksdb::Status(*error, rocksdb::Status::Severity::kFatalError);
  }
  if (error->severity() >= rocksdb::Status::Severity::kFatalError) {
    CommitFailed(status).IgnoreError();
  } else if (absl::IsResourceExhausted(status)) {
    MutexLock lock(mu_);
    disk_full_ = status;
  }
}

void RocksDbWatch::OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason, rocksdb::Status error, bool* auto_recovery) {
  MutexLock lock(mu_);
  if (closing_ || error.severity() >= rocksdb::Status::Severity::kFatalError) *auto_recovery = false;
  if (*auto_recovery) last_recovery_attempt_ = ElapsedNow();
}

bool RocksDbWatch::AdmitRecoveryAttempt() {
  MutexLock lock(mu_);
  if (!closing_ && last_recovery_attempt_) last_recovery_attempt_ = ElapsedNow();
  return !closing_;
}

void RocksDbWatch::StopRecovery() {
  // RocksDB has no event for the end of an attempt, which only takes two locks and writes a log line.
  constexpr absl::Duration kAttemptGrace = absl::Seconds(1);
  std::optional<absl::Duration> last_attempt;
  {
    MutexLock lock(mu_);
    closing_ = true;
    last_attempt = last_recovery_attempt_;
  }
  if (last_attempt) absl::SleepFor(*last_attempt + kAttemptGrace - ElapsedNow());
}

void RocksDbWatch::OnErrorRecoveryEnd(const rocksdb::BackgroundErrorRecoveryInfo& info) {
  if (!info.new_bg_error.ok()) return;
  {
    MutexLock lock(mu_);
    disk_full_ = absl::OkStatus();
  }
  LogFor("store").info("recovered from error=\"{}\"", info.old_bg_error.ToString());
}

void RocksDbWatch::OnStallConditionsChanged(const rocksdb::WriteStallInfo& info) {
  static constexpr auto name = [](rocksdb::WriteStallCondition condition) {
    return condition == rocksdb::WriteStallCondition::kNormal    ? "none"
           : condition == rocksdb::WriteStallCondition::kDelayed ? "delayed"
                                                                 : "stopped";
  };
  const rocksdb::WriteStallCondition from = info.condition.prev;
  const rocksdb::WriteStallCondition to = info.condition.cur;
  const bool begins = from == rocksdb::WriteStallCondition::kNormal;
  const bool ends = to == rocksdb::WriteStallCondition::kNormal;
  int stalls = 0;
  {
    MutexLock lock(mu_);
    stalls = stalls_[info.cf_name] += int{begins} - int{ends};
  }
  // RocksDB tells of a stop when the write that it held up is done, which is mostly after it has told of the end.
  if (begins && stalls <= 0) {
    LogFor("store").warn("transient write stall family={} was={}", info.cf_name, name(to));
  } else if (stalls >= 0) {
    LogFor("store").warn("write stall changed family={} from={} to={}", info.cf_name, name(from), name(to));
  }
}

void RocksDbWatch::OnMemTableSealed(const rocksdb::MemTableInfo&) { wal_switched_.store(true); }

}  // namespace penstock::broker
