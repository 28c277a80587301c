#ifndef PENSTOCK_BROKER_CORE_COMPACTION_SWEEPER_H_
#define PENSTOCK_BROKER_CORE_COMPACTION_SWEEPER_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "broker/core/compaction/commands.h"
#include "broker/core/dispatch/cooldowns.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::compaction {

// The first part of a forced compaction (broker/compaction/README.md): removes the data of deleted tasks from records
// that are still in use. Only the request is stored, so a new core starts the sweep again.
class Sweeper {
 public:
  Sweeper(CoreContext& context, Lifecycle& lifecycle, const Cooldowns& cooldowns, Checkpointer& checkpointer)
      : context_(context), lifecycle_(lifecycle), cooldowns_(cooldowns), checkpointer_(checkpointer) {}

  void Restore(const StoreReader& store);
  void Apply(const StartCommand& command);
  void Apply(const BudgetCommand& command);
  // Does a bounded amount of work. `erasing`: deletions up to request_sequence() are still running in the background.
  // REQUIRES: next_due() has passed.
  void Tick(bool erasing);
  // The commit that requested the current sweep.
  uint64_t request_sequence() const { return sweeping_id_; }
  Time next_due() const { return next_due_; }

 private:
  enum class Phase : uint8_t {
    kStart,
    kDeletions,
    kJournals,
    kBlocks,
    kUniqueKeys,
    kCacheKeys,
    kExpiryLists,
    kCopies,
    kCheckpoint
  };
  enum class Progress : uint8_t { kDone, kMore, kWaiting };
  using Visitor = absl::StatusOr<Progress> (Sweeper::*)(const std::string& key, const std::string& value);

  absl::StatusOr<Progress> RunPhase(bool erasing);
  absl::StatusOr<Progress> SweepBlocks();
  // Visits the next index keys of a kind. A key is visited again until the visitor returns kDone.
  absl::StatusOr<Progress> SweepIndex(char kind, Visitor visit);
  absl::StatusOr<Progress> AwaitJournal(const std::string& key, const std::string& value);
  absl::StatusOr<Progress> SweepUniqueKey(const std::string& key, const std::string& value);
  absl::StatusOr<Progress> SweepCacheKey(const std::string& key, const std::string& value);
  absl::StatusOr<Progress> SweepExpiryList(const std::string& key, const std::string& value);
  void StoreRecord();
  void Schedule();

  CoreContext& context_;
  Lifecycle& lifecycle_;
  const Cooldowns& cooldowns_;
  Checkpointer& checkpointer_;

  records::CompactionRecord record_;
  Time next_due_ = kNever;
  uint64_t budget_ = 1 << 20;
  // A request that arrives during a sweep gets the next one, so that frequent requests cannot starve each other.
  uint64_t sweeping_id_ = 0;
  Phase phase_ = Phase::kStart;
  BlockId last_block_;
  BlockId end_block_;
  std::string next_key_;
};

}  // namespace penstock::broker::compaction

#endif  // PENSTOCK_BROKER_CORE_COMPACTION_SWEEPER_H_
