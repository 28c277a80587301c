#ifndef PENSTOCK_BROKER_CORE_ERASURE_QUEUE_SWEEP_H_
#define PENSTOCK_BROKER_CORE_ERASURE_QUEUE_SWEEP_H_

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/erasure/task_remover.h"
#include "penstock/internal/v1/erasure.pb.h"

namespace penstock::broker::erasure {

// Removes what the janitor leaves of deleted queues: their history, their cache entries and their related tasks. One
// pass serves all queues that were deleted before it began.
class QueueSweep {
 public:
  using EraseRelated = std::function<void(TaskId owner, const records::ErasureRecord& scope)>;

  QueueSweep(CoreContext& context, TaskRemover& remover, EraseRelated erase_related)
      : context_(context), remover_(remover), erase_related_(std::move(erase_related)) {}

  absl::Status Restore();
  void Add(QueueId queue, bool has_history, const std::vector<std::string>& queue_patterns);
  bool active() const { return !record_.current().empty(); }
  // Whether the queues that were deleted up to this commit have been swept.
  bool HasSwept(uint64_t sequence) const { return !active() || sequence < swept_before_; }
  // REQUIRES: active(), and the remover has changed nothing in this step.
  absl::Status Advance();

 private:
  enum Phase : uint32_t { kHistory, kCache, kRelations, kDone };  // stored

  void StartPass();
  void Store();
  // Returns whether the phase is done.
  absl::StatusOr<bool> SweepPage(Family family, const std::string& begin, const std::string& end);
  absl::Status SweepHistory(const std::string& key, std::string_view body);
  absl::Status SweepRelation(const std::string& key, std::string_view body);
  absl::Status SweepEntry(const std::string& key, std::string_view body);

  CoreContext& context_;
  TaskRemover& remover_;
  const EraseRelated erase_related_;
  records::SweepRecord record_;
  uint64_t start_sequence_ = 0;  // of the batch that started the pass
  uint64_t swept_before_ = 0;    // the same, of the last finished pass
  int unstored_pages_ = 0;
  TaskId last_owner_;
};

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_QUEUE_SWEEP_H_
