#include "broker/core/flows/signals.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "broker/core/flows/cleanup.h"
#include "broker/core/flows/history.h"
#include "broker/core/flows/views.h"
#include "broker/core/lookup/key_queries.h"
#include "broker/core/quota/enforce.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

// For graphs, and for workers that do not follow the history.
void ResolveWait(Env& env, Flow* flow, StepRecord* step) {
  const std::optional<int> signal = step->unused() ? std::nullopt : FindSignal(*flow, *step);
  signal ? TakeSignal(env, flow, step, *signal) : ExpireWait(env, flow, step);
}

// A journal of format 5 does not mark the waits that its suspension left out.
void MarkUnusedWaits(Env& env, Flow* flow) {
  std::vector<StepRecord*> awaited;
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (step.awaited()) awaited.push_back(&step);
  }
  SetUsedWaits(env, flow, awaited);
}

absl::StatusOr<TaskId> FindReceiver(Env& env, const SignalCommand& command) {
  if (!command.task.empty()) return command.task;
  if (const QueueState* queue = env.context.state.FindQueue(command.queue)) {
    ASSIGN_OR_RETURN(const TaskId holder, lookup::FindSoleHolder(env, *queue, command.unique_key, command.scope));
    if (!holder.empty()) return holder;
  }
  return absl::NotFoundError(
      fmt::format("no task holds the unique key {} in queue {}", command.unique_key, command.queue));
}

// A graph would never read a signal that none of its remaining steps names.
absl::Status CheckGraphWaits(const Flow& flow, const std::string& name) {
  const v1::Workflow& workflow = flow.definition->spec.workflow();
  bool named = false;
  std::string hint;
  for (int i = 0; i < workflow.steps_size(); ++i) {
    if (workflow.steps(i).task().has_workflow()) hint = "; to signal a nested workflow, use its own ID";
    if (workflow.steps(i).signal() != name) continue;
    if (flow.journal.steps().empty() || !HasEnded(flow.journal.steps(i))) return absl::OkStatus();
    named = true;
  }
  return absl::FailedPreconditionError(fmt::format("workflow {} {} signal {}{}", workflow.name(),
                                                   named ? "is no longer waiting for" : "has no step that waits for",
                                                   name, hint));
}

// Whether `other` would take a signal that is meant for `step`. Both are unfinished waits for the same name.
bool TakesSignalFirst(const Flow& flow, const StepRecord& other, const StepRecord& step, bool is_earlier) {
  // A running step of a graph receives its signal directly. For a pending one, the signal is buffered.
  if (flow.definition->graph) return IsPending(step);
  if (!IsRunning(other) || other.unused()) return false;
  return step.unused() || std::tuple(other.secondary(), !is_earlier) < std::tuple(step.secondary(), true);
}

// FailedPrecondition unless the step that the command names would receive the signal.
absl::Status CheckReceivingStep(const Flow& flow, const SignalCommand& command) {
  records::JournalRecord unstarted;
  const bool is_graph = flow.definition->graph.has_value();
  if (is_graph && flow.journal.steps().empty()) AddGraphSteps(flow.definition->spec.workflow(), &unstarted);
  const auto& steps = flow.journal.steps().empty() ? unstarted.steps() : flow.journal.steps();
  const auto refuse = [&](std::string_view why) {
    return absl::FailedPreconditionError(fmt::format("step {} {}", command.step, why));
  };
  const auto is_wait = [&](const StepRecord& each) {
    return each.kind() == v1::STEP_KIND_SIGNAL && each.type() == command.name;
  };
  const auto step = std::ranges::find(steps, command.step, &StepRecord::name);
  if (step == steps.end()) return absl::NotFoundError(fmt::format("the task has no step {}", command.step));
  if (!is_wait(*step)) return refuse("does not wait for signal " + command.name);
  if (HasEnded(*step)) return refuse("is no longer waiting for signal " + command.name);
  if (std::ranges::contains(flow.journal.signals(), command.name, &records::JournalRecord::Signal::name)) {
    return refuse(fmt::format("already has an unread signal {}", command.name));
  }
  for (auto other = steps.begin(); other != steps.end(); ++other) {
    if (other == step || !is_wait(*other) || HasEnded(*other)) continue;
    if (TakesSignalFirst(flow, *other, *step, other < step)) {
      return refuse(
          fmt::format("may not receive signal {} now, because step {} also waits for it", command.name, other->name()));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<TaskId> StoreSignal(Env& env, const SignalCommand& command, tenancy::ProducerChanges* changes) {
  ASSIGN_OR_RETURN(const TaskId id, FindReceiver(env, command));
  ASSIGN_OR_RETURN(const StoredTask task, env.lifecycle.LoadUnfinished(id));
  if (env.lifecycle.WasPurged(id)) return absl::NotFoundError("the task was purged");
  if (!env.lifecycle.Unfinished(id)) return absl::FailedPreconditionError("the task is finished");
  ASSIGN_OR_RETURN(Flow * flow, PrepareForSignal(env, task));
  if (!command.step.empty()) RETURN_IF_ERROR(CheckReceivingStep(*flow, command));
  if (flow->definition->graph) {
    RETURN_IF_ERROR(CheckGraphWaits(*flow, command.name));
  } else if (flow->journal.has_ending()) {
    return absl::FailedPreconditionError("the task is ending");
  }
  if (!AwaitsSignal(*flow, command.name)) {
    RETURN_IF_ERROR(CheckUnreadSignals(flow->journal.signals_size()));
    if (const QueueState* queue = env.context.state.FindQueue(task.lane.queue)) {
      RETURN_IF_ERROR(quota::CheckBytes(env.context, *queue, command.data.size()));
    }
  }
  records::JournalRecord::Signal signal;
  signal.set_name(command.name);
  signal.set_sender(command.sender);
  signal.mutable_value()->set_data(command.data);
  signal.mutable_value()->set_content_type(command.content_type);
  RETURN_IF_ERROR(ReceiveSignal(env, task, flow, std::move(signal), changes, command.step));
  return id;
}

}  // namespace

absl::StatusOr<Flow*> PrepareForSignal(Env& env, const StoredTask& task) {
  ASSIGN_OR_RETURN(Flow * flow, env.Define(task));
  // A timeout that is due wins, whether or not anybody has noticed it.
  ResolveWaits(env, flow);
  if (flow->changed) env.work.Add(task.id);
  if (!flow->definition->graph && !flow->journal.has_ending() && task.blocked() &&
      !flow->journal.has_suspended_sequence() && env.context.state.FindLease(task.id) == nullptr) {
    MarkUnusedWaits(env, flow);
  }
  return flow;
}

bool AwaitsSignal(const Flow& flow, const std::string& name) {
  const auto& steps = flow.journal.steps();
  return std::any_of(steps.begin(), steps.end(), [&](const StepRecord& step) {
    return IsSignalWait(step) && !step.unused() && step.type() == name && !FindSignal(flow, step);
  });
}

absl::Status CheckUnreadSignals(int count) {
  if (count < kMaxUnreadSignals) return absl::OkStatus();
  return LimitReached(
      "unread_signals",
      fmt::format("the task already has {} unread signals; retry when it has read some", kMaxUnreadSignals));
}

absl::Status ReceiveSignal(Env& env, const StoredTask& task, Flow* flow, records::JournalRecord::Signal signal,
                           tenancy::ProducerChanges* changes, std::string_view step) {
  RETURN_IF_ERROR(env.lifecycle.NoteJournal(task));
  signal.set_send_time(env.now());
  AppendSignal(env, flow, signal);
  if (changes != nullptr && env.context.options.isolates_queues()) {
    changes->push_back({tenancy::ProducerChange::Kind::kSignal, env.context.state.FindQueue(task.lane.queue)->name,
                        task.id, signal.name(), env.enqueuer.producers().OwnerOf(task.id)});
  }
  // The history of a handler decides which of its steps takes a signal.
  if (StepRecord* first = flow->definition->graph ? flow->FindStep(step) : nullptr) ResolveWait(env, flow, first);
  ResolveWaits(env, flow);
  env.work.Add(task.id);
  return absl::OkStatus();
}

absl::StatusOr<TaskId> StoreOnce(Env& env, const RequestId& request_id, uint64_t content_hash,
                                 absl::FunctionRef<absl::StatusOr<TaskId>()> store) {
  const std::string key = env.context.keys.Request(request_id.high, request_id.low);
  const auto earlier = GetRecord<records::RequestRecord>(env.context.commit, Family::kIndex, key);
  if (earlier.ok() && env.context.Remembers(*earlier)) {
    if (earlier->content_hash() == content_hash && earlier->runs_size() == 1)
      return TaskId(earlier->runs(0).first_task_id());
    return InvalidField("request_id", "was used for a different signal within the last 10 minutes; use a new id");
  }
  if (!absl::IsNotFound(earlier.status())) RETURN_IF_ERROR(earlier.status());
  ASSIGN_OR_RETURN(const TaskId id, store());
  records::RequestRecord record;
  record.set_until(env.now() + env.context.options.request_window);
  record.set_content_hash(content_hash);
  record.add_runs()->set_first_task_id(id.value());
  record.mutable_runs(0)->set_count(1);
  env.context.Put(Family::kIndex, key, record);
  env.context.forgotten[BucketOf(record.until())].push_back(key);
  return id;
}

void AppendSignal(Env& env, Flow* flow, const records::JournalRecord::Signal& signal) {
  flow->journal.clear_discarded();  // by DropAllSteps
  records::JournalRecord::Signal* stored = flow->journal.add_signals();
  stored->set_name(signal.name());
  stored->set_sender(signal.sender());
  stored->set_send_time(signal.send_time());
  env.journals.SetValue(flow, signal.value().data(), signal.value().content_type(), stored->mutable_value());
  if (signal.has_task()) {
    env.journals.SetValue(flow, signal.task().data(), "", stored->mutable_task());
    const Lease* lease = env.context.state.FindLease(flow->id);
    stored->set_late(flow->journal.has_ending() || (lease != nullptr && lease->cancel_requested));
  }
  env.journals.Changed(flow);
}

absl::StatusOr<records::JournalRecord::Signal> CopySignal(Env& env, const Flow& flow,
                                                          records::JournalRecord::Signal signal) {
  ASSIGN_OR_RETURN(std::string data, env.journals.ReadValue(flow, signal.value()));
  signal.mutable_value()->set_data(std::move(data));
  if (signal.has_task()) {
    ASSIGN_OR_RETURN(std::string spec, env.journals.ReadValue(flow, signal.task()));
    signal.mutable_task()->set_data(std::move(spec));
  }
  return signal;
}

std::optional<int> FindSignal(const Flow& flow, const StepRecord& step) {
  if (!IsSignalWait(step)) return std::nullopt;
  for (int position = 0; position < flow.journal.signals_size(); ++position) {
    const records::JournalRecord::Signal& signal = flow.journal.signals(position);
    if (signal.name() == step.type() && (step.wake_time() == 0 || signal.send_time() <= step.wake_time())) {
      return position;
    }
  }
  return std::nullopt;
}

void TakeSignal(Env& env, Flow* flow, StepRecord* step, int position) {
  const auto signal = flow->journal.signals().begin() + position;
  step->set_sender(signal->sender());
  *step->mutable_value() = signal->value();
  if (signal->task().owner() != 0) {
    DiscardValue(flow, signal->task());
    env.work.Add(flow->id);
  }
  flow->journal.mutable_signals()->erase(signal);
  env.EndStep(flow, step, v1::STEP_STATE_COMPLETED);
}

void ExpireWait(Env& env, Flow* flow, StepRecord* step) {
  if (!IsRunning(*step) || step->wake_time() == 0 || step->wake_time() > env.now()) return;
  if (step->kind() == v1::STEP_KIND_RUN || step->kind() == v1::STEP_KIND_SELECT || FindSignal(*flow, *step)) return;
  step->set_timed_out(step->kind() != v1::STEP_KIND_SLEEP);
  if (step->timed_out() && flow->definition->graph) {
    return env.FailStep(flow, step, "timed out",
                        fmt::format("signal {} did not arrive within {}", step->type(),
                                    penstock::FormatDuration(ToDuration(step->wake_time() - step->start_time()))));
  }
  env.EndStep(flow, step, v1::STEP_STATE_COMPLETED);
  if (flow->journal.ordered()) step->set_end_time(step->wake_time());
}

void ResolveWaits(Env& env, Flow* flow) {
  if (flow->journal.ordered()) return AdvanceHistory(env, flow, /*polling=*/false);
  for (StepRecord& step : *flow->journal.mutable_steps()) ResolveWait(env, flow, &step);
}

void StartWait(Env& env, Flow* flow, StepRecord* step, const google::protobuf::Duration* duration) {
  env.StartStep(flow, step);
  if (duration != nullptr) step->set_wake_time(env.now() + ToSpan(*duration));
  if (!flow->journal.ordered()) ResolveWait(env, flow, step);
}

absl::StatusOr<WorkflowReply> SendSignal(Env& env, const SignalCommand& command) {
  WorkflowReply reply;
  const auto store = [&] { return StoreSignal(env, command, &reply.changes); };
  ASSIGN_OR_RETURN(const TaskId id, command.request_id.empty()
                                        ? store()
                                        : StoreOnce(env, command.request_id, command.content_hash, store));
  env.context.effects.needs_sync = true;
  v1::SignalTaskResponse response;
  response.set_task_id(id.ToString());
  reply.response = response.SerializeAsString();
  return reply;
}

}  // namespace penstock::broker::flows
