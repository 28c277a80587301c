#ifndef PENSTOCK_BROKER_ENGINE_COMMIT_WRITER_H_
#define PENSTOCK_BROKER_ENGINE_COMMIT_WRITER_H_

#include <cstdint>
#include <functional>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/core/broker_core.h"
#include "broker/engine/commit_log.h"
#include "broker/engine/door.h"

namespace penstock::broker {

// The commit thread's work without the thread: hands batches to the log, and releases what follows from them. Owned by
// the CommitPipeline, whose thread alone calls it; the simulation (tests/simulation) calls it in virtual time.
//
// Invariants: effects are released after their batch is as safe as was promised, in the order of the batches; after a
// failure nothing is written any more.
class CommitWriter {
 public:
  using Written = CommitLog::Written;

  // `on_failure` is called once, before anybody is told.
  CommitWriter(CommitLog& log, EffectReceiver& receiver, std::function<void(absl::Status)> on_failure);

  // Commits the batch unless a commit has failed before, tells what it did, then releases its effects, or what became
  // of them.
  void Write(CoreBatch& batch, absl::FunctionRef<void(const Written&)> tell);

  // As in CommitLog. After a failure there is nothing left to do.
  absl::Duration UntilRest() const { return failure_.ok() ? log_.UntilRest() : absl::InfiniteDuration(); }
  bool owes_rest() const { return failure_.ok() && log_.owes_rest(); }
  // False: it failed.
  bool Rest();

 private:
  // Nothing is written from now on. `sequence` is the batch's; 0: there was none.
  void Fail(const absl::Status& status, uint64_t sequence);

  CommitLog& log_;
  EffectReceiver& receiver_;
  const std::function<void(absl::Status)> on_failure_;
  absl::Status failure_;
};

// What callers are told when nobody can know whether their command was committed.
absl::Status OutcomeUnknown(const absl::Status& cause);
// Turns the answers of a batch that failed into that.
void FailEffects(const absl::Status& status, Effects* effects);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ENGINE_COMMIT_WRITER_H_
