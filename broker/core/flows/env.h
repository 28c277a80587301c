#ifndef PENSTOCK_BROKER_CORE_FLOWS_ENV_H_
#define PENSTOCK_BROKER_CORE_FLOWS_ENV_H_

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/flows/journals.h"
#include "broker/core/flows/work_list.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {
class Meters;
}  // namespace penstock::broker

namespace penstock::broker::flows {

using StoredTask = Lifecycle::StoredTask;

inline Span ToSpan(const google::protobuf::Duration& duration) {
  return duration.seconds() * kSecond + duration.nanos() / 1'000;
}
inline void ShowSpan(Span span, google::protobuf::Duration* out) {
  out->set_seconds(span / kSecond);
  out->set_nanos(static_cast<int32_t>(span % kSecond * 1'000));
}
inline bool IsDead(const StoredTask& task) {
  return task.record && static_cast<State>(task.record->state()) == State::kDead;
}

// What the parts of this directory share.
struct Env {
  using Cancel = std::function<absl::Status(TaskId, const std::string& reason)>;

  CoreContext& context;
  Lifecycle& lifecycle;
  Enqueuer& enqueuer;
  const Cancel cancel;
  // Reports a failure, or a success if the error is null, to the circuit breakers of a running task.
  std::function<void(const Lease&, const ErrorText*)> count_outcome = {};
  // Hello.release of the worker that runs a task.
  std::function<std::string_view(const Lease&)> release_of_worker = {};
  // Whether that worker has a release, and takes tasks of this queue and type with these labels (a LabelText).
  std::function<bool(const Lease&, std::string_view queue, std::string_view type, std::string_view labels)>
      release_handles = {};
  // The new children that releases::PinChildren has yet to pin.
  std::vector<TaskId> inheriting_children = {};
  // Starts a cooldown, and adds it to `started_cooldowns` if it is to be audited with the reply.
  std::function<void(const Lease&, CoolScope, Time until)> cool = {};
  std::vector<StartedCooldown> started_cooldowns = {};
  Meters* meters = nullptr;
  Journals journals{context};
  WorkList work{context};
  int64_t spent = 0;  // of CoreOptions::workflow_budget in this batch

  Time now() const { return context.now.wall; }
  // One unit is a small task, or 512 bytes.
  void Spend(int64_t units, size_t bytes = 0) { spent += units + static_cast<int64_t>(bytes / 512); }
  bool exhausted() const { return spent >= context.options.workflow_budget; }

  // Returns the task's journal with its definition.
  absl::StatusOr<Flow*> Define(const StoredTask& task);
  absl::StatusOr<Flow*> Define(TaskId id);
  // Aborted unless `token` is that of the task's lease.
  absl::StatusOr<Lease*> CheckLease(TaskId task, FencingToken token);

  // Whether a cleanup step must wait, because a stuck handler may still do the work that it undoes. If so, the workflow
  // is advanced again later.
  bool PollStuckHandlers(const Flow& flow);

  void StartStep(Flow* flow, StepRecord* step);
  void EndStep(Flow* flow, StepRecord* step, v1::StepState state);
  // A fan-out fails only when its children have ended.
  void FailStep(Flow* flow, StepRecord* step, std::string_view type, std::string_view message);
  // Ends a fan-out if it has no unfinished children, and gets no more.
  void SettleMap(Flow* flow, StepRecord* map);
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_ENV_H_
