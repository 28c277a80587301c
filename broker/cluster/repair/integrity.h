#ifndef PENSTOCK_BROKER_CLUSTER_REPAIR_INTEGRITY_H_
#define PENSTOCK_BROKER_CLUSTER_REPAIR_INTEGRITY_H_

#include <atomic>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/cluster/messages.h"
#include "common/mutex.h"

namespace penstock::broker::repair {

// Whether an error means that stored data is bad, rather than that the machine lacks a resource.
bool IsCorruption(const absl::Status& status);

// When a term may go on after a read has failed.
enum class Skipping : uint8_t {
  kNever,
  kAfterRotation,  // if the same read failed in an earlier such term, so that the other replicas have had their turn
  kAlways,
};

// What a replica knows about the corruption of its store, and the gate that keeps the results of failed reads from
// being committed. Thread-safe.
class Integrity {
 public:
  StoreHealth health() const { return health_; }
  // The first finding. Empty if the store is intact.
  std::string cause() const;
  // Health only gets worse, until OnReplaced.
  void Report(StoreHealth health, std::string_view cause);
  // The store is a different one now.
  void OnReplaced();
  uint64_t repairs() const { return repairs_; }

  // An operator has given up the replicas that are away.
  void AcceptLoss() { loss_accepted_ = true; }
  bool loss_accepted() const { return loss_accepted_; }
  // The store is rebuilt from the broker's own log once per process, since a defect could cause the finding again.
  void OnLogReplay() { log_replayed_ = true; }
  bool log_replayed() const { return log_replayed_; }

  // --- the gate ---
  // Opens it. REQUIRES: no engine runs.
  void ResetGate(Skipping skipping = Skipping::kNever);
  Skipping skipping() const;
  // Closes it, unless the term may skip this record.
  void OnFailedRead(const absl::Status& status);
  // The same for a record that the core found missing or malformed.
  void OnInconsistency(std::string_view what);
  // Nothing may be committed or answered any more in this term.
  bool blocked() const { return blocked_; }
  // Whether a record was skipped since the last call.
  bool TakeSkipped() { return skipped_.exchange(false); }

 private:
  std::atomic<StoreHealth> health_ = StoreHealth::kIntact;
  std::atomic<uint64_t> repairs_ = 0;
  std::atomic<bool> loss_accepted_ = false;
  std::atomic<bool> log_replayed_ = false;
  std::atomic<bool> blocked_ = false;
  std::atomic<bool> skipped_ = false;

  mutable Mutex mu_;
  std::string cause_ ABSL_GUARDED_BY(mu_);
  Skipping skipping_ ABSL_GUARDED_BY(mu_) = Skipping::kNever;
  bool read_failed_ ABSL_GUARDED_BY(mu_) = false;       // in this term
  std::set<std::string> rotated_ ABSL_GUARDED_BY(mu_);  // the failed reads that ended a term with kAfterRotation
  // If the verified copy has the same inconsistency, all replicas have it, and another repair would not help.
  std::string repaired_cause_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker::repair

#endif  // PENSTOCK_BROKER_CLUSTER_REPAIR_INTEGRITY_H_
