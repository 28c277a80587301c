#include "broker/core/flows/signal_with_start.h"

#include <map>
#include <string>
#include <utility>

#include "broker/core/flows/child_task.h"
#include "broker/core/flows/cleanup.h"
#include "broker/core/flows/signals.h"
#include "broker/core/flows/successor.h"
#include "broker/core/quota/enforce.h"
#include "broker/model/key_scope.h"
#include "broker/model/labels.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

// `earlier` counts the command's previous signals for the same key.
absl::Status CheckHolderHasRoom(Env& env, TaskId holder, const std::string& name, int earlier) {
  if (holder.empty()) return CheckUnreadSignals(earlier);
  if (!env.lifecycle.Unfinished(holder)) {
    return absl::FailedPreconditionError(fmt::format(
        "task {} is finished, but holds the unique key until its window ends; use keys without a window for signals",
        holder.ToString()));
  }
  ASSIGN_OR_RETURN(const Flow* flow, env.journals.Load(holder));
  if (earlier == 0 && AwaitsSignal(*flow, name)) return absl::OkStatus();
  return CheckUnreadSignals(flow->journal.signals_size() + earlier);
}

absl::StatusOr<EnqueueResult> EnqueueStoredTask(Env& env, const v1::TaskSpec& spec,
                                                const records::JournalRecord::Signal& signal) {
  const std::string labels = spec.has_workflow() ? std::string(kGraphLabel) : LabelText(spec.worker_labels());
  NewTask task = OptionsOf(spec, env.context.clock.offset);
  task.queue = spec.queue();
  task.type = TypeOf(spec);
  if (spec.has_priority()) task.priority = static_cast<uint8_t>(spec.priority());
  task.group = spec.group();
  task.labels = labels;
  task.unique_key = spec.unique_key().key();
  task.spec = signal.task().data();
  return env.enqueuer.AddAcknowledged(task, signal.sender());
}

// An enqueue can take the key between the end of its holder and the forwarding. The forwarded signals then precede its
// own, which therefore needs its task. Returns whether that has happened.
absl::StatusOr<bool> AttachTaskToOwnSignal(Env& env, TaskId id) {
  ASSIGN_OR_RETURN(const StoredTask task, env.lifecycle.LoadUnfinished(id));
  ASSIGN_OR_RETURN(Flow * flow, env.Define(task));
  if (flow->journal.signals().empty() || task.block == nullptr) return false;
  records::JournalRecord::Signal* own = flow->journal.mutable_signals(0);
  if (own->has_task() || own->send_time() != task.block->create_time()) return false;
  env.journals.SetValue(flow, task.spec(), "", own->mutable_task());
  own->clear_id();  // an entry with a key of its own is immutable
  env.journals.Changed(flow);
  return true;
}

// Returns false if the signals have to wait.
absl::StatusOr<bool> StartAndPass(Env& env, UnreadSignals signals) {
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(signals.front().task().data(), &spec));
  if (env.context.state.FindQueue(spec.queue()) == nullptr) return true;  // deleted with all its work
  const absl::StatusOr<EnqueueResult> result = EnqueueStoredTask(env, spec, signals.front());
  if (absl::IsResourceExhausted(result.status())) return false;  // its event queue is full
  RETURN_IF_ERROR(result.status());
  env.enqueuer.CloseBlock();
  if (!env.lifecycle.Unfinished(result->task)) return false;  // a unique window outlasts its task
  bool started = true;                                        // whether the task counts as started by the first signal
  if (result->duplicate) {
    ASSIGN_OR_RETURN(started, AttachTaskToOwnSignal(env, result->task));
  }
  if (started) signals.front().clear_task();
  RETURN_IF_ERROR(PassSignals(env, result->task, signals));
  return true;
}

}  // namespace

absl::Status CheckEnqueuedSignals(Env& env, const EnqueueCommand& command) {
  env.enqueuer.CloseBlock();
  std::map<std::pair<std::string_view, std::string>, int> counts;  // by queue and key
  for (const EnqueuedSignal& signal : command.signals) {
    const NewTask& task = command.tasks[signal.index];
    if (task.unique_key.empty()) continue;
    const std::string key = ScopedKey(task.unique_key, task.type, task.group);
    const QueueState* queue = env.context.state.FindQueue(task.queue);
    const TaskId holder = queue == nullptr ? TaskId() : env.lifecycle.FindKeyHolder(queue->id, key);
    RETURN_IF_ERROR(CheckHolderHasRoom(env, holder, signal.name, counts[std::pair(task.queue, key)]++));
    if (holder.empty()) continue;
    RETURN_IF_ERROR(quota::CheckBytes(env.context, *queue, signal.data.size() + task.spec.size()));
  }
  return absl::OkStatus();
}

absl::Status DeliverEnqueuedSignals(Env& env, const EnqueueCommand& command, EnqueueReply* reply) {
  env.enqueuer.CloseBlock();
  env.context.effects.needs_sync = true;
  for (const EnqueuedSignal& enqueued : command.signals) {
    const EnqueueResult& result = reply->results[enqueued.index];
    // A later task of the command may have replaced the holder.
    if (!env.lifecycle.Unfinished(result.task)) continue;
    records::JournalRecord::Signal signal;
    signal.set_name(enqueued.name);
    if (command.principal != nullptr) signal.set_sender(*command.principal);
    signal.mutable_value()->set_data(enqueued.data);
    signal.mutable_value()->set_content_type(enqueued.content_type);
    if (result.duplicate) signal.mutable_task()->set_data(std::string(command.tasks[enqueued.index].spec));
    ASSIGN_OR_RETURN(const StoredTask task, env.lifecycle.LoadUnfinished(result.task));
    ASSIGN_OR_RETURN(Flow * flow, PrepareForSignal(env, task));
    RETURN_IF_ERROR(ReceiveSignal(env, task, flow, std::move(signal), result.duplicate ? &reply->changes : nullptr));
  }
  return absl::OkStatus();
}

void SetAsideUnreadSignals(Env& env, Flow* flow, State state) {
  auto& unread = *flow->journal.mutable_signals();
  for (auto signal = unread.begin(); signal != unread.end();) {
    if (!signal->has_task() || (state == State::kCancelled && !signal->late())) {
      ++signal;
      continue;
    }
    *flow->journal.add_forwarded() = *signal;
    signal = unread.erase(signal);
    env.work.Add(flow->id);
  }
}

absl::Status ForwardSignals(Env& env, Flow* flow) {
  if (flow->journal.forwarded().empty()) return absl::OkStatus();
  UnreadSignals signals;
  for (const auto& signal : flow->journal.forwarded()) {
    ASSIGN_OR_RETURN(records::JournalRecord::Signal copy, CopySignal(env, *flow, signal));
    env.Spend(1, copy.ByteSizeLong());
    signals.push_back(std::move(copy));
  }
  ASSIGN_OR_RETURN(const bool passed, StartAndPass(env, std::move(signals)));
  if (!passed) {
    env.work.AddAfter(10 * kSecond, flow->id);
    return absl::OkStatus();
  }
  for (const auto& signal : flow->journal.forwarded()) DiscardSignal(flow, signal);
  flow->journal.clear_forwarded();
  env.journals.Changed(flow);
  return absl::OkStatus();
}

}  // namespace penstock::broker::flows
