#include "broker/core/flows/values.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "broker/core/flows/select.h"
#include "broker/core/state/format_boundary.h"
#include "broker/core/state/id_salts.h"
#include "broker/storage/history.h"
#include "broker/storage/history_reader.h"

namespace penstock::broker::flows {
namespace {

constexpr size_t kShownValueBytes = 16 << 10;
constexpr size_t kShownTotalBytes = 64 << 10;
constexpr int kUnsizedReadsMax = 100;

bool HasValue(const StepRecord& outcome) {
  return outcome.state() == v1::STEP_STATE_COMPLETED && !outcome.timed_out() && !IsMap(outcome) &&
         outcome.kind() != v1::STEP_KIND_SLEEP;
}

void AddValueQueue(const std::string& queue, v1::ValueView* out) {
  if (std::find(out->queues().begin(), out->queues().end(), queue) == out->queues().end()) out->add_queues(queue);
}

// An unknown queue gets a name that only a permission for all queues matches.
std::string QueueNameOrAll(CoreState& state, uint32_t id) {
  const QueueState* queue = state.FindQueue(QueueId(id));
  return queue != nullptr ? queue->name : "*";
}

void AddStepQueues(const CoreContext& context, const Flow& flow, const StepRecord& step, v1::ValueView* out) {
  const Definition& definition = *flow.definition;
  AddValueQueue(definition.spec.queue(), out);
  for (const std::string& queue : step.child_queues()) AddValueQueue(queue, out);
  // Format 5 has neither child_queues nor salts, so the children of its handlers may be in any queue.
  if (!definition.graph) {
    const bool unknown = (step.task_id() != 0 || step.children() > 0) && step.child_queues().empty();
    if (unknown && context.options.id_salt != 0 && IdSaltOf(context, flow.id) == 0) AddValueQueue("*", out);
    return;
  }
  const auto number = definition.graph->numbers.find(step.name());
  if (number == definition.graph->numbers.end()) return;
  const std::string& queue = definition.spec.workflow().steps(number->second).task().queue();
  if (!queue.empty()) AddValueQueue(queue, out);
}

// Lists the first completed children of a fan-out, without their values.
absl::Status ListFirstChildren(Env& env, const Flow& flow, const StepRecord& map, v1::Step* out) {
  constexpr int kChildrenShown = 10;
  ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(flow, map, 0));
  for (uint32_t index = 0; index < page.ids.size() && out->results_size() < kChildrenShown; ++index) {
    if (page.states[index] != v1::STEP_STATE_COMPLETED) continue;
    v1::StepChild* child = out->add_results();
    child->set_index(index);
    child->set_task_id(page.ids[index].ToString());
    child->set_state(v1::STEP_STATE_COMPLETED);
  }
  return absl::OkStatus();
}

}  // namespace

ValueViewer::ValueViewer(Env& env, bool whole)
    : env_(env), value_bytes_(whole ? SIZE_MAX : kShownValueBytes), total_bytes_(whole ? SIZE_MAX : kShownTotalBytes) {}

bool ValueViewer::MayRead() { return ++reads_ <= kUnsizedReadsMax && bytes_read_ < kPageBytes; }

void ValueViewer::Show(std::string_view data, std::string_view content_type, v1::ValueView* out) {
  const bool fits = Fits(data.size());
  out->set_extent(fits ? v1::ValueView::EXTENT_COMPLETE : v1::ValueView::EXTENT_PREVIEW);
  out->set_data(std::string(fits ? data : PreviewOf(data)));
  out->set_content_type(std::string(content_type));
  out->set_size(static_cast<uint32_t>(data.size()));
  bytes_read_ += data.size();
  // Only the first value may exceed a page.
  total_bytes_ = std::min<size_t>(total_bytes_, kPageBytes);
  if (fits) total_bytes_ -= std::min(total_bytes_, data.size());
}

absl::Status ValueViewer::ShowStored(const Flow& flow, const records::ValueRecord& value, uint32_t index,
                                     v1::ValueView* out) {
  if (value.owner() == 0) {
    Show(value.data(), value.content_type(), out);
    return absl::OkStatus();
  }
  out->set_extent(v1::ValueView::EXTENT_PREVIEW);
  out->set_data(value.preview());
  out->set_content_type(value.content_type());
  out->set_size(value.size());
  if (value.size() != 0 ? Fits(value.size()) : MayRead()) {
    ASSIGN_OR_RETURN(const std::string data, env_.journals.ReadLargeValue(flow, value.owner(), index));
    Show(data, value.content_type(), out);
  }
  return absl::OkStatus();
}

absl::Status ValueViewer::ShowResult(const Flow& flow, const StepRecord& step, v1::ValueView* out) {
  AddStepQueues(env_.context, flow, step, out);
  return ShowStored(flow, step.value(), 0, out);
}

absl::Status ValueViewer::ShowChild(const Flow& flow, const StepRecord& map,
                                    const records::ResultChunkRecord::Result& result, v1::ValueView* out) {
  records::ValueRecord value;
  value.set_data(result.data());
  value.set_content_type(result.type());
  if (result.large()) value.set_owner(map.id());
  AddStepQueues(env_.context, flow, map, out);
  return ShowStored(flow, value, result.index(), out);
}

absl::Status ValueViewer::ShowFinishedChild(const std::string& id, const std::string& queue, v1::ValueView* out) {
  const TaskId child = TaskId::Parse(id).value_or(TaskId());
  AddValueQueue(queue, out);
  out->set_extent(v1::ValueView::EXTENT_PREVIEW);
  if (!MayRead()) return absl::OkStatus();
  out->set_extent(v1::ValueView::EXTENT_NOT_RETAINED);
  CoreContext& context = env_.context;
  const auto show = [&](QueueId queue_id, std::string_view result, std::string_view content_type) {
    const QueueState* own = context.state.FindQueue(queue_id);
    if (own == nullptr) return;
    AddValueQueue(own->name, out);
    Show(result, content_type, out);
  };
  const auto record = GetRecord<records::TaskRecord>(context.commit, Family::kTasks, context.keys.TaskRecord(child));
  if (absl::IsNotFound(record.status())) {
    absl::Status status;
    env_.lifecycle.FinishedUnder(child, [&](const FinishedTask& task, uint32_t bucket) {
      const absl::StatusOr<std::string> result = ReadResult(context.commit, context.keys, task, bucket);
      if (result.ok()) show(task.queue, *result, task.content_type);
      status = result.status();
    });
    return status;
  }
  if (!record.ok() || !record->has_result()) return record.status();
  ASSIGN_OR_RETURN(const records::ResultRecord result,
                   GetRecord<records::ResultRecord>(context.commit, Family::kTasks, context.keys.Result(child)));
  show(QueueId(record->queue_id()), result.result(), result.content_type());
  return absl::OkStatus();
}

absl::Status ValueViewer::ShowFirstChildren(const std::string& queue, v1::Step* map) {
  for (v1::StepChild& child : *map->mutable_results()) {
    RETURN_IF_ERROR(ShowFinishedChild(child.task_id(), queue, child.mutable_value()));
  }
  return absl::OkStatus();
}

absl::Status ValueViewer::ShowJournal(const Flow& flow, v1::GetWorkflowResponse* workflow) {
  // The response lists a subsequence of the journal.
  auto shown = workflow->mutable_steps()->begin();
  for (const StepRecord& step : flow.journal.steps()) {
    if (shown == workflow->mutable_steps()->end() || shown->name() != step.name()) continue;
    const StepRecord& outcome = OutcomeOf(flow, step);
    if (HasValue(outcome)) RETURN_IF_ERROR(ShowResult(flow, outcome, shown->mutable_value()));
    if (IsMap(step)) RETURN_IF_ERROR(ListFirstChildren(env_, flow, step, &*shown));
    RETURN_IF_ERROR(ShowFirstChildren(flow.definition->spec.queue(), &*shown));
    ++shown;
  }
  auto unread = workflow->mutable_unread_signals()->begin();
  for (const auto& signal : flow.journal.signals()) {
    if (unread == workflow->mutable_unread_signals()->end() || unread->name() != signal.name()) continue;
    AddValueQueue(flow.definition->spec.queue(), unread->mutable_value());
    RETURN_IF_ERROR(ShowStored(flow, signal.value(), 0, unread->mutable_value()));
    ++unread;
  }
  return absl::OkStatus();
}

absl::Status ValueViewer::ShowRetained(const records::TaskRecord& record, v1::GetWorkflowResponse* workflow) {
  v1::GetWorkflowResponse retained;
  RETURN_IF_ERROR(ParseRecord(record.workflow_values(), &retained));
  const std::string queue = QueueNameOrAll(env_.context.state, record.queue_id());
  absl::flat_hash_map<std::string, const v1::Step*> results;
  for (const v1::Step& step : retained.steps()) results[step.name()] = &step;
  for (v1::Step& step : *workflow->mutable_steps()) {
    const bool has_result =
        step.state() == v1::STEP_STATE_COMPLETED && step.kind() != v1::STEP_KIND_MAP && !step.timed_out();
    if (const auto found = results.find(step.name()); found != results.end()) {
      step.MergeFrom(*found->second);
      RETURN_IF_ERROR(ShowFirstChildren(queue, &step));
    } else if (has_result && !step.task_id().empty()) {
      RETURN_IF_ERROR(ShowFinishedChild(step.task_id(), queue, step.mutable_value()));
    } else if (has_result && (step.kind() == v1::STEP_KIND_RUN || step.kind() == v1::STEP_KIND_SIGNAL)) {
      step.mutable_value()->set_extent(v1::ValueView::EXTENT_NOT_RETAINED);
    }
    if (step.has_value()) AddValueQueue(queue, step.mutable_value());
  }
  auto next = retained.unread_signals().begin();
  const auto end = retained.unread_signals().end();
  for (auto& signal : *workflow->mutable_unread_signals()) {
    next = std::find_if(next, end, [&](const auto& other) { return other.name() == signal.name(); });
    signal.mutable_value()->set_extent(v1::ValueView::EXTENT_NOT_RETAINED);
    if (next != end) *signal.mutable_value() = (next++)->value();
    AddValueQueue(queue, signal.mutable_value());
  }
  return absl::OkStatus();
}

std::string ValueViewer::Retain(const Flow& flow) {
  const v1::TaskSpec& spec = flow.definition->spec;
  const QueueState* queue = env_.context.state.FindQueue(QueueId(flow.journal.queue_id()));
  const bool keep_input = spec.has_keep_input() ? spec.keep_input()
                                                : (queue != nullptr && queue->settings.keep_input) ||
                                                      PredatesFormat7(env_.context, flow.id);
  const auto retain = [&](const std::string& name, const records::ValueRecord& value, auto* entry) {
    entry->set_name(name);
    v1::ValueView* view = entry->mutable_value();
    const absl::Status status = ShowStored(flow, value, 0, view);
    if (!status.ok()) env_.context.Unreadable(status, "a step result of task " + flow.id.ToString());
    if (view->extent() == v1::ValueView::EXTENT_PREVIEW) view->set_extent(v1::ValueView::EXTENT_TRUNCATED);
  };
  v1::GetWorkflowResponse retained;
  for (const StepRecord& step : flow.journal.steps()) {
    const StepRecord& outcome = OutcomeOf(flow, step);
    if (keep_input && HasValue(outcome) && !HasOneChild(outcome))
      retain(step.name(), outcome.value(), retained.add_steps());
    if (!IsMap(step)) continue;
    v1::Step* map = retained.add_steps();
    map->set_name(step.name());
    const absl::Status status = ListFirstChildren(env_, flow, step, map);
    if (!status.ok()) env_.context.Unreadable(status, "the children of task " + flow.id.ToString());
  }
  for (const auto& signal : flow.journal.signals()) {
    if (keep_input) retain(signal.name(), signal.value(), retained.add_unread_signals());
  }
  return retained.SerializeAsString();
}

}  // namespace penstock::broker::flows
