#ifndef PENSTOCK_BROKER_CORE_FLOWS_FLOWS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_FLOWS_H_

#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/flows/env.h"
#include "broker/core/flows/held_polls.h"

namespace penstock::broker::flows {

// The entry point of workflows; README.md describes the design. Lifecycle's notifications only change journals. Tasks
// are enqueued, cancelled and woken in Tick, where no other component is iterating over lanes.
class Flows final : public Lifecycle::Workflows, public Enqueuer::Signals {
 public:
  Flows(CoreContext& context, Lifecycle& lifecycle, Enqueuer& enqueuer, Env::Cancel cancel)
      : env_{context, lifecycle, enqueuer, std::move(cancel)} {}

  Env& env() { return env_; }
  HeldPolls& held_polls() { return held_polls_; }
  absl::Status Restore() { return env_.work.Restore(); }
  // Advances workflows within the batch's budget. False: there were none.
  bool Tick();
  Time next_due() const { return env_.work.next_due(); }
  // The workflows whose fan-outs have advanced visibly since the last call.
  std::set<TaskId> TakeProgressed() { return std::exchange(progressed_, {}); }
  // At the end of each batch.
  void Flush();

  void Apply(const GetStepsCommand& command);
  void Apply(const ListChildrenCommand& command);
  void Apply(const ApplyStepCommand& command);
  void Apply(const SignalCommand& command);
  void Apply(const RetryWorkflowCommand& command);
  void Apply(const OpenCallbackCommand& command);
  void Apply(const FinishCallbackCommand& command);

  void ChildEnded(TaskId child, const ParentLink& parent, const ChildEnd& end) override;
  void ChildRunEnded(TaskId child, const ParentLink& parent, const ErrorText* error) override;
  bool DeferEnd(TaskId task, State state, DeadReason reason, std::string_view result, std::string_view content_type,
                records::TaskRecord* record) override;
  void AttemptEnded(TaskId task, records::TaskRecord* record) override;
  void Deleted(TaskId task) override;
  absl::Status Revive(const StoredTask& task) override;
  absl::Status CheckRevive(const StoredTask& task) override;
  void GraphTaken(TaskId task, bool has_journal) override;
  absl::StatusOr<Time> Await(TaskId task, const std::vector<std::string>& steps) override;
  StopReason Stop(const Lease& lease, StopReason reported) override;
  void LeaseChanged(TaskId task) override { held_polls_.Recheck(task); }
  std::shared_ptr<const std::string> FirstStep(const Lease& lease) override;

  absl::Status CheckSignals(const EnqueueCommand& command) override;
  absl::Status DeliverSignals(const EnqueueCommand& command, EnqueueReply* reply) override;

 private:
  absl::Status Advance(const WorkList::Item& item);
  absl::Status AdvanceBlocked(Flow* flow, const StoredTask& task);
  absl::Status Finish(Flow* flow, const StoredTask& task);
  // Reports an error of the store, and schedules another attempt. Returns whether there was none.
  bool Check(TaskId task, const absl::Status& status);

  Env env_;
  HeldPolls held_polls_{env_};
  std::set<TaskId> progressed_;
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_FLOWS_H_
