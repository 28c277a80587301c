#include "broker/core/flows/successor.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/flows/cleanup.h"
#include "broker/core/flows/signals.h"

namespace penstock::broker::flows {
namespace {

struct Inheritance {
  size_t successor = 0;  // among the follow-up tasks
  UnreadSignals signals;
};

absl::StatusOr<Inheritance> TakeInheritance(Env& env, TaskId id, const std::vector<NewTask>& follow_ups) {
  Inheritance inheritance;
  ASSIGN_OR_RETURN(Flow * flow, env.journals.Load(id));
  if (flow->journal.signals().empty()) return inheritance;
  RETURN_IF_ERROR(env.Define(id).status());
  const v1::TaskSpec& spec = flow->definition->spec;
  const std::string& key = spec.unique_key().key();
  const auto has_key = [&](const NewTask& task) {
    return task.queue == spec.queue() && task.unique_key == key && (task.group.empty() || task.group == spec.group());
  };
  auto successor = std::find_if(follow_ups.begin(), follow_ups.end(),
                                [&](const NewTask& task) { return has_key(task) && task.type == spec.type(); });
  if (successor == follow_ups.end()) successor = std::find_if(follow_ups.begin(), follow_ups.end(), has_key);
  if (key.empty() || successor == follow_ups.end()) return inheritance;
  const QueueId queue(flow->journal.queue_id());
  ASSIGN_OR_RETURN(const std::string name, env.lifecycle.NameUniqueKey(queue, *successor, id));
  // Within a unique window, the successor is a duplicate.
  if (const auto holder = env.lifecycle.ReadUniqueKey(queue, name); holder && holder->until() > env.now()) {
    return inheritance;
  }
  inheritance.successor = static_cast<size_t>(successor - follow_ups.begin());
  ASSIGN_OR_RETURN(inheritance.signals, CopySignals(env, id));
  for (const auto& signal : flow->journal.signals()) DiscardSignal(flow, signal);
  flow->journal.clear_signals();
  return inheritance;
}

}  // namespace

absl::StatusOr<UnreadSignals> CopySignals(Env& env, TaskId id) {
  ASSIGN_OR_RETURN(const Flow* flow, env.journals.Load(id));
  UnreadSignals signals;
  for (const auto& signal : flow->journal.signals()) {
    ASSIGN_OR_RETURN(signals.emplace_back(), CopySignal(env, *flow, signal));
  }
  return signals;
}

absl::Status PassSignals(Env& env, TaskId id, const UnreadSignals& signals) {
  env.enqueuer.CloseBlock();
  ASSIGN_OR_RETURN(const StoredTask task, env.lifecycle.LoadUnfinished(id));
  ASSIGN_OR_RETURN(Flow * flow, env.Define(task));
  RETURN_IF_ERROR(env.lifecycle.NoteJournal(task));
  // The key may have had another holder, which has signals of its own.
  auto& unread = *flow->journal.mutable_signals();
  const int own = unread.size();
  for (const auto& signal : signals) AppendSignal(env, flow, signal);
  std::rotate(unread.pointer_begin(), unread.pointer_begin() + own, unread.pointer_end());
  env.work.Add(id);
  return absl::OkStatus();
}

tenancy::ProducerChanges CompleteWithFollowUps(Env& env, Lease* lease, std::string_view worker,
                                               const TaskOutcome& outcome) {
  const auto inheritance = lease->exceptional ? TakeInheritance(env, outcome.task, *outcome.enqueue) : Inheritance();
  env.lifecycle.Complete(lease, worker, outcome.result, outcome.content_type);
  const std::vector<EnqueueResult> results = env.enqueuer.Add(*outcome.enqueue);
  absl::Status status = inheritance.status();
  if (inheritance.ok() && !inheritance->signals.empty()) {
    status = PassSignals(env, results[inheritance->successor].task, inheritance->signals);
  }
  if (!status.ok()) env.context.Unreadable(status, "the unread signals of task " + outcome.task.ToString());
  return env.enqueuer.producers().FindReplacements(*outcome.enqueue, results);
}

}  // namespace penstock::broker::flows
