#ifndef PENSTOCK_BROKER_CORE_ERASURE_ERASER_H_
#define PENSTOCK_BROKER_CORE_ERASURE_ERASER_H_

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "broker/core/erasure/queue_sweep.h"
#include "broker/core/erasure/request.h"

namespace penstock::broker::erasure {

// The entry point of this directory. It shares each step's budget among requests and background work.
class Eraser {
 public:
  explicit Eraser(flows::Env& env) : env_(env) {}

  absl::Status Restore();
  void Add(const EraseCommand& command);
  // Deletes a task without its related tasks, and replies at once.
  void Apply(const DeleteTaskCommand& command);
  void QueueDeleted(QueueId queue, bool has_history, const std::vector<std::string>& queue_patterns) {
    sweep_.Add(queue, has_history, queue_patterns);
  }

  // REQUIRES: the batch has no open block and no buffered events.
  void Tick();
  Time next_due() const {
    if (owes_replies() || walk_) return 0;
    return std::min(sweep_.active() ? sweep_due_ : kNever, postponed_.empty() ? kNever : postponed_.begin()->first);
  }
  bool owes_replies() const { return !requests_.empty(); }
  // Whether there is work that does not wait for tasks to end. Queues deleted after `sequence` do not count.
  bool IsBusy(uint64_t sequence) const {
    return !sweep_.HasSwept(sequence) || owes_replies() || walk_ ||
           (!postponed_.empty() && postponed_.begin()->first <= context_.now.wall);
  }

 private:
  struct Postponed {
    TaskId root;
    records::ErasureRecord scope;
    Span delay = 0;
  };

  absl::Status DeleteAlone(TaskId id);
  void Postpone(TaskId root, const records::ErasureRecord& scope, Span delay);
  void EraseRelated(TaskId owner, const records::ErasureRecord& scope);
  void AdvanceRequests();
  // Returns whether any walk was due.
  bool AdvanceWalks();
  void AdvanceSweep();

  flows::Env& env_;
  CoreContext& context_ = env_.context;
  TaskRemover remover_{env_};
  QueueSweep sweep_{context_, remover_, [this](TaskId owner, const auto& scope) { EraseRelated(owner, scope); }};
  Time sweep_due_ = 0;
  std::deque<std::unique_ptr<Request>> requests_;
  std::multimap<Time, Postponed> postponed_;
  std::optional<TreeWalk> walk_;  // in the background
  Span walk_delay_ = 0;           // that preceded it
};

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_ERASER_H_
