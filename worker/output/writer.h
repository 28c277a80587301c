#ifndef PENSTOCK_WORKER_OUTPUT_WRITER_H_
#define PENSTOCK_WORKER_OUTPUT_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "common/mutex.h"
#include "penstock/v1/output_service.pb.h"
#include "worker/follow_ups.h"
#include "worker/outcome.h"
#include "worker/output/lease.h"

namespace penstock::worker_output {

class Sender;

// Where a handler has emitted an item.
struct ItemOrigin {
  std::string step = {};
  uint32_t after_sequence = 0;  // without a step
};

// Ends the output of a run.
struct WriteFailure {
  absl::Status status;  // for the handler
  Outcome outcome;
};

// Buffers the writes of one run until the broker has stored them. Thread-safe.
class Writer : public std::enable_shared_from_this<Writer> {
 public:
  Writer(Sender& sender, std::string queue, RunLease lease)
      : sender_(sender), queue_(std::move(queue)), lease_(std::move(lease)) {}

  // Waits while the buffer is full.
  absl::Status Emit(std::string json, const ItemOrigin& origin);
  // These do not block. Keep and RestartStep write only if there are items that they affect.
  absl::Status Checkpoint(SavedCheckpoint checkpoint);
  void Keep();
  void RestartStep(const std::string& step);

  // Waits until the writes so far are stored. Returns their failure, unless the handler has received it and may
  // continue. `step`, if any, is about to be stored.
  std::optional<WriteFailure> Flush(const std::string& step, absl::Duration start = ElapsedNow());
  // Rejects later writes, flushes, and returns the outcome of the run, given the handler's.
  Outcome Finish(Outcome outcome, absl::Duration start);
  void OnCancel(CancelReason reason);

  // For the Sender. Fill reduces `room`, which only the first write of a request may exceed.
  enum class Filled { kBatch, kNoWrites, kNoRoom };
  Filled Fill(size_t* room, v1::EmitRequest* request);
  void OnResult(const v1::OutputBatchResult& result);
  void OnCallFailed(const absl::Status& status);

 private:
  using Point = std::pair<uint64_t, uint64_t>;  // as in ReplayPoint
  struct Write {
    v1::OutputWrite message;
    FollowUpPrefix follow_ups = {};  // of a checkpoint; copied when it is sent

    // An upper bound of the encoded size.
    size_t size() const;
  };

  void LogUnconfirmedItems(const absl::Status& cause);
  absl::Status CheckFits(const Write& write) const;
  void Append(Write write) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Fail(absl::Status status, Outcome outcome) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Reject(const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  Sender& sender_;
  const std::string queue_;
  const RunLease lease_;

  Mutex mu_;
  CondVar changed_;
  std::deque<Write> writes_ ABSL_GUARDED_BY(mu_);
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t offset_ ABSL_GUARDED_BY(mu_) = 0;  // of the first of writes_
  uint64_t unsent_ ABSL_GUARDED_BY(mu_) = 0;  // the first offset that no request has contained
  bool scheduled_ ABSL_GUARDED_BY(mu_) = false;

  Point point_ ABSL_GUARDED_BY(mu_);
  Point kept_ ABSL_GUARDED_BY(mu_);
  bool has_unkept_ ABSL_GUARDED_BY(mu_) = false;
  std::set<std::string> steps_with_items_ ABSL_GUARDED_BY(mu_);

  FlushLimit limit_ ABSL_GUARDED_BY(mu_);
  absl::Status closed_ ABSL_GUARDED_BY(mu_);  // why new writes are rejected
  std::optional<WriteFailure> failure_ ABSL_GUARDED_BY(mu_);
  size_t unconfirmed_items_ ABSL_GUARDED_BY(mu_) = 0;  // at the failure
  bool failure_seen_ ABSL_GUARDED_BY(mu_) = false;
  std::set<std::string> unaware_steps_ ABSL_GUARDED_BY(mu_);  // their bodies do not know that they have lost items
};

absl::Status RunEndedError();

}  // namespace penstock::worker_output

#endif  // PENSTOCK_WORKER_OUTPUT_WRITER_H_
