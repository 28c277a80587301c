#include "broker/core/flows/children.h"

#include <algorithm>
#include <string>

#include "broker/core/erasure/relations.h"
#include "broker/core/files/task_files.h"
#include "broker/core/flows/compensation.h"
#include "broker/core/flows/failures.h"
#include "broker/core/flows/json_values.h"
#include "broker/core/flows/key_deadlock.h"
#include "broker/core/quota/enforce.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

bool HasRoom(const QueueState& queue, uint64_t bytes) {
  const QueueSettings& limits = queue.settings;
  if (limits.max_waiting != 0 && queue.waiting() >= limits.max_waiting) return false;
  // An empty queue accepts any task, or a large one would wait forever.
  return limits.max_waiting_bytes == 0 || queue.waiting_bytes == 0 ||
         queue.waiting_bytes + bytes <= limits.max_waiting_bytes;
}

// Tasks behind the FIFO key of the workflow or an ancestor cannot run until the fan-out ends. They may be what fills
// the queue, so the fan-out then continues with one child at a time.
bool MayExceedLimit(Env& env, const Flow& flow, const StepRecord& map) {
  if (UnfinishedChildren(map) > 0) return false;
  for (TaskId id = flow.id; !id.empty();) {
    const auto task = env.lifecycle.Load(id);
    if (!task.ok() || task->block == nullptr) break;  // deleted, so it holds no key
    const Lane* lane = task->lane.fifo ? env.context.state.FindLane(task->lane) : nullptr;
    const uint64_t itself = env.context.state.FindLease(id) == nullptr ? 1 : 0;
    if (lane != nullptr && lane->fresh_count + lane->timed_count() > itself) return true;
    id = TaskId(task->extras().parent.task);
  }
  return false;
}

// Lifecycle::Workflows::Revive updates the step.
bool RedriveIfDead(Env& env, TaskId child) {
  if (child.empty()) return false;
  env.Spend(4);
  auto stored = env.lifecycle.Load(child);
  return stored.ok() && stored->block != nullptr && IsDead(*stored) && env.lifecycle.Redrive(*std::move(stored)).ok();
}

// Returns why a retry leaves the child as it is, or OK. An unreadable child is replaced.
absl::Status RefusalToRetry(Env& env, const Flow& flow, const StepRecord& step, TaskId child) {
  absl::Status status = CheckChildRetry(env, flow, step, child);
  if (status.ok() || absl::IsFailedPrecondition(status)) return status;
  env.context.Unreadable(status, "task " + child.ToString());
  return absl::OkStatus();
}

// A graph starts without a worker, so its first steps wait in its place.
uint32_t ChildPrecedence(const Definition& parent, const StepRecord& step) {
  if (const auto& graph = parent.graph) {
    const auto number = graph->numbers.find(step.name());
    if (number != graph->numbers.end() && graph->dependencies[number->second].empty()) return parent.precedence;
  }
  return std::min(parent.precedence + 1, kStartedPrecedence - 1);
}

// Reading the step's results requires a permission for each of these queues.
void NoteChildQueue(const Flow& flow, const std::string& queue, StepRecord* step) {
  constexpr int kQueuesMax = 16;
  const auto& known = step->child_queues();
  if (queue == flow.definition->spec.queue() || known.size() > kQueuesMax) return;
  if (std::find(known.begin(), known.end(), queue) != known.end()) return;
  step->add_child_queues(known.size() < kQueuesMax ? queue : "*");
}

// Fails the step if there is none.
std::optional<Place> PlaceChild(Env& env, Flow* flow, StepRecord* step, const v1::TaskSpec& spec, const NewTask& task) {
  env.Spend(1, task.spec.size());
  absl::Status valid = CheckChild(env, *flow, spec);
  if (task.has_files) valid.Update(env.lifecycle.files().CheckInputs(spec));
  absl::StatusOr<Place> place = valid.ok() ? env.enqueuer.FindPlace(task) : valid;
  if (place.ok()) place->SetPrecedence(ChildPrecedence(*flow->definition, *step));
  CoreState& state = env.context.state;
  if (place.ok() && IsMap(*step) && state.lane_count() >= env.context.options.max_lanes &&
      state.FindLane(place->lane) == nullptr) {
    place = absl::ResourceExhaustedError("its FIFO keys and groups exceed limits.lanes; use fewer, or raise the limit");
  }
  if (place.ok()) {
    NoteChildQueue(*flow, place->queue->name, step);
    return *place;
  }
  env.FailStep(flow, step, "enqueue rejected", ToStd(place.status().message()));
  return std::nullopt;
}

TaskId EnqueueChild(Env& env, const Flow& flow, const NewTask& task, const Place& place) {
  const TaskId child = env.enqueuer.AddChild(task, place);
  quota::ChargeDerived(env.context, *place.queue);
  const TaskId parent = TaskId::Parse(flow.definition->spec.parent().task_id()).value_or(TaskId());
  const Lease* lease = env.context.state.FindLease(flow.id);
  if (lease != nullptr && env.release_handles(*lease, task.queue, task.type, task.labels)) {
    env.inheriting_children.push_back(child);
  }
  erasure::Relate(env.context, flow.id, QueueId(flow.journal.queue_id()), parent, child);
  return child;
}

}  // namespace

absl::Status CheckChild(Env& env, const Flow& flow, const v1::TaskSpec& spec) {
  if (flow.definition->depth >= kMaxDepth) {
    return absl::InvalidArgumentError(fmt::format("workflows can be nested at most {} levels deep", kMaxDepth));
  }
  return spec.key().empty() ? absl::OkStatus() : CheckKeyDeadlock(env, flow, spec);
}

void StartCall(Env& env, Flow* flow, StepRecord* step, const v1::TaskSpec& spec) {
  const TaskId earlier(step->task_id());
  if (const absl::Status refusal = RefusalToRetry(env, *flow, *step, earlier); !refusal.ok()) {
    env.StartStep(flow, step);
    // With fail_fast, a failed step would cancel those that the retry has resumed.
    step->set_cancelling(flow->definition->spec.workflow().fail_fast());
    return env.FailStep(flow, step, "retry refused", ToStd(refusal.message()));
  }
  if (RedriveIfDead(env, earlier)) return;
  env.StartStep(flow, step);
  step->clear_task_id();
  ChildBuilder builder(*flow, *step, env.context.clock.offset);
  const NewTask& task = builder.Build(spec, IndexOfOnlyChild(*step));
  if (const auto place = PlaceChild(env, flow, step, spec, task))
    step->set_task_id(EnqueueChild(env, *flow, task, *place).value());
}

absl::StatusOr<bool> StartNextChild(Env& env, Flow* flow, StepRecord* map, ChildBuilder& builder,
                                    const v1::TaskSpec& spec) {
  const uint32_t index = map->next_offset();
  const uint32_t slot = index % kPageChildren;
  const bool is_new = index == map->children();
  ASSIGN_OR_RETURN(ChildPage * page, env.journals.ChangePage(flow, *map, index));
  map->clear_full_queue();
  if (!is_new && (page->states[slot] != v1::STEP_STATE_FAILED ||
                  !RefusalToRetry(env, *flow, *map, page->ids[slot]).ok() || RedriveIfDead(env, page->ids[slot]))) {
    env.Spend(1);
    map->set_next_offset(index + 1);
    return true;
  }
  const NewTask& task = builder.Build(spec, index);
  const auto place = PlaceChild(env, flow, map, spec, task);
  if (!place) return false;
  if ((!HasRoom(*place->queue, task.spec.size()) && !MayExceedLimit(env, *flow, *map)) ||
      quota::DelayFanOut(env.context, *place->queue, UnfinishedChildren(*map) > 0, /*resuming=*/false) != nullptr) {
    map->set_full_queue(place->queue->id.value());
    map->set_next_bytes(static_cast<uint32_t>(task.spec.size()));
    return false;
  }
  if (is_new) {
    page->ids.emplace_back();
    page->states.push_back(0);
    map->set_children(index + 1);
  } else {
    map->set_failed(map->failed() - 1);
  }
  page->ids[slot] = EnqueueChild(env, *flow, task, *place);
  page->states[slot] = v1::STEP_STATE_RUNNING;
  map->set_next_offset(index + 1);
  return true;
}

bool PollRoom(Env& env, const Flow& flow, const StepRecord& map) {
  const QueueState* queue = env.context.state.FindQueue(QueueId(map.full_queue()));
  if (queue == nullptr) return true;
  // Waking a handler for every free place would replay it once per child.
  const bool half_empty = (queue->settings.max_waiting == 0 || queue->waiting() <= queue->settings.max_waiting / 2) &&
                          queue->waiting_bytes <= queue->settings.max_waiting_bytes / 2;
  if (quota::DelayFanOut(env.context, *queue, UnfinishedChildren(map) > 0, /*resuming=*/true) == nullptr) {
    if (HasRoom(*queue, map.next_bytes()) && (half_empty || UnfinishedChildren(map) == 0)) return true;
    if (MayExceedLimit(env, flow, map)) return true;
  }
  env.work.AddAfter(kSecond, flow.id);
  return false;
}

absl::Status CountChild(Env& env, Flow* flow, TaskId child, const ParentLink& link,
                        const Lifecycle::Workflows::ChildEnd& end) {
  StepRecord* step = flow->FindStep(link.step);
  if (step == nullptr || !IsRunning(*step)) return absl::OkStatus();
  env.work.Add(flow->id);
  if (!IsMap(*step)) {
    if (step->task_id() != child.value()) return absl::OkStatus();
    if (end.completed) {
      env.journals.SetValue(flow, end.data, end.type, step->mutable_value());
      env.EndStep(flow, step, v1::STEP_STATE_COMPLETED);
    } else {
      env.FailStep(flow, step, end.type, end.data);
    }
    return EndChildRetrying(env, *flow, step, nullptr, child, link.index, end);
  }
  if (link.index >= step->children()) return absl::OkStatus();
  ASSIGN_OR_RETURN(ChildPage * page, env.journals.ChangePage(flow, *step, link.index));
  const uint32_t slot = link.index % kPageChildren;
  if (page->ids[slot] != child || page->states[slot] != v1::STEP_STATE_RUNNING) return absl::OkStatus();
  page->states[slot] = end.completed ? v1::STEP_STATE_COMPLETED : v1::STEP_STATE_FAILED;
  records::ResultChunkRecord::Result* result = page->ended.add_results();
  result->set_index(link.index);
  if (!end.type.empty()) result->set_type(std::string(end.type));
  if (end.completed) {
    step->set_completed(step->completed() + 1);
    result->set_large(end.data.size() > kInlineValueBytes);
    if (result->large()) {
      env.context.PutBody(Family::kTasks, env.context.keys.JournalPart(flow->id, step->id(), kValuePart, link.index),
                          end.data);
    } else if (!end.data.empty()) {
      result->set_data(std::string(end.data));
    }
  } else {
    step->set_failed(step->failed() + 1);
    result->set_data(Abbreviate(end.data));
    if (step->task_id() == 0 && !step->broken()) {
      step->set_task_id(child.value());
      step->set_error_type(result->type());
      step->set_error_message(result->data());
    }
  }
  env.SettleMap(flow, step);
  return EndChildRetrying(env, *flow, step, page, child, link.index, end);
}

void StopStep(Env& env, Flow* flow, StepRecord* step) {
  if (!IsRunning(*step) || step->cancelling() || IsDeferred(*step)) return;
  if (IsMap(*step) && IsDoomed(*step)) step->set_broken(true);
  step->set_cancelling(true);
  step->clear_full_queue();
  env.journals.Changed(flow);
  if (IsMap(*step)) {
    env.SettleMap(flow, step);
  } else if (step->kind() != v1::STEP_KIND_CALL) {
    env.EndStep(flow, step, v1::STEP_STATE_CANCELLED);
  }
}

void CancelChild(Env& env, const Flow& flow, TaskId child, std::string_view reason) {
  env.Spend(4);
  env.enqueuer.CloseBlock();
  const absl::Status status = env.cancel(child, fmt::format("workflow {} {}", flow.id.ToString(), reason));
  // A child that has finished or was purged needs nothing.
  if (status.ok() || absl::IsNotFound(status) || absl::IsFailedPrecondition(status)) return;
  env.context.Unreadable(status, "task " + child.ToString());
  env.work.RecheckLater(flow.id);
}

absl::Status CancelChildren(Env& env, Flow* flow, StepRecord* step) {
  const uint32_t count = IsMap(*step) ? step->children() : 1;
  uint32_t index = step->cancel_offset();
  if (!IsRunning(*step) || !step->cancelling() || index >= count) return absl::OkStatus();
  const bool cancelled = static_cast<State>(flow->journal.ending().state()) == State::kCancelled;
  const std::string_view reason = cancelled                    ? "was cancelled"
                                  : flow->journal.has_ending() ? "is ending"
                                  : IsCase(*step)              ? "has selected another case"
                                                               : "has a failed step";
  env.journals.Changed(flow);
  if (!IsMap(*step)) {
    step->set_cancel_offset(1);
    CancelChild(env, *flow, TaskId(step->task_id()), reason);
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(*flow, *step, index));
  env.Spend(16);
  for (size_t slot = index % kPageChildren; slot < page.ids.size(); ++slot) {
    step->set_cancel_offset(++index);
    if (page.states[slot] != v1::STEP_STATE_RUNNING) continue;
    CancelChild(env, *flow, page.ids[slot], reason);
    if (env.exhausted()) break;
  }
  if (index < count) env.work.Add(flow->id);
  return absl::OkStatus();
}

}  // namespace penstock::broker::flows
