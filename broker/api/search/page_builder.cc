#include "broker/api/search/page_builder.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "broker/api/page_token.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workflows/specs.h"
#include "broker/core/state/core_state.h"
#include "broker/storage/payload_preview.h"
#include "common/status.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker::search {
namespace {

// In the units of CostOfValue.
constexpr size_t kPageCostMax = 400'000;
constexpr size_t kCommandCost = 4'000;
constexpr size_t kStepCostMax = 16'384;  // for one snapshot
constexpr size_t kScanCostMax = 4'096;   // for one source of one window
constexpr size_t kTaskCost = 16;

constexpr size_t kPreviewBytes = 200;
static_assert(kPreviewBytes < kPayloadPreviewBytes);

Time MicrosOf(const google::protobuf::Timestamp& time) {
  return google::protobuf::util::TimeUtil::TimestampToMicroseconds(time);
}

// Replaces the payload and the attempts with what a list shows of them.
void Summarize(Time now, v1::Task* task) {
  task->set_payload_preview(std::string(CutEnd(task->spec().payload(), kPreviewBytes)));
  task->mutable_spec()->clear_payload();
  workflows::DropSteps(task->mutable_spec());
  if (task->has_workflow_start_time()) {
    const Time end = task->has_end_time() ? MicrosOf(task->end_time()) : now;
    SetDuration(std::max<Span>(0, end - MicrosOf(task->workflow_start_time())), task->mutable_run_duration());
  } else if (!task->attempts().empty() && task->attempts().rbegin()->has_start_time()) {
    const v1::Attempt& last = *task->attempts().rbegin();
    const Time end = last.has_end_time() ? MicrosOf(last.end_time()) : now;
    SetDuration(std::max<Span>(0, end - MicrosOf(last.start_time())), task->mutable_run_duration());
  }
  ShowFormerUniqueKey(task);
  task->clear_attempts();
  task->clear_checkpoint();
}

}  // namespace

bool PageBuilder::complete() const {
  return position_.done() || tasks_.size() > query_.page_size || cost_ >= kPageCostMax;
}

bool PageBuilder::WantsUnstarted() const {
  const TaskFilter& filter = query_.filter;
  return filter.MayFitUntouched() &&
         (filter.MayFit(v1::TASK_STATE_SCHEDULED) || filter.MayFit(v1::TASK_STATE_AVAILABLE));
}

RecentBlocksCommand PageBuilder::NextCommand() const {
  return {{}, query_.filter.queue(), last_block(), WantsUnstarted() || query_.filter.MayFit(v1::TASK_STATE_COMPLETED)};
}

absl::Status PageBuilder::Advance(const RecentBlocksReply& core, TaskReader& reader) {
  const TaskFilter& filter = query_.filter;
  if (query_.created_since) oldest_wanted_ = std::max(filter.start_create_time(), reader.ToWall(*query_.created_since));
  Sources sources;
  sources.records = filter.fields().states_size() != 1 || !filter.Wants(v1::TASK_STATE_RUNNING);
  first_lanes_.clear();
  for (const RecentBlocksReply::Queue& queue : core.queues) {
    if (!Allows(query_.pass.get(), Right::kRead, queue.name)) continue;
    first_lanes_[queue.id] = queue.first_lane;
    sources.history |= queue.has_completed && filter.MayFit(v1::TASK_STATE_COMPLETED);
    sources.blocks |= queue.first_lane != LaneId(UINT32_MAX) && WantsUnstarted();
  }
  ASSIGN_OR_RETURN(const BlockRanges found,
                   FindBlockRanges(reader, core.open_summary, std::min(last_block(), core.end - 1),
                                   [this](QueueId queue) { return first_lanes_.contains(queue); }));
  cost_ += kCommandCost + core.queues.size() + found.cost;
  const size_t step_end = cost_ + kStepCostMax;
  for (const BlockRange& range : found.ranges) {
    MoveBefore(range.last + 1, reader);
    if (range.last < core.first || cost_ >= step_end) return absl::OkStatus();
    ASSIGN_OR_RETURN(const bool whole, VisitRange(core, range, sources, reader));
    if (!whole || complete()) return absl::OkStatus();
  }
  if (found.reached != kNever) Reach(reader.ToWall(found.reached));
  MoveBefore(found.first, reader);
  return absl::OkStatus();
}

void PageBuilder::MoveBefore(uint64_t block, const TaskReader& reader) {
  const bool at_end = block == 0 || position_.reached < oldest_wanted_;
  position_.before = at_end ? 0 : std::min(position_.before, TaskId(reader.keys().partition(), block, 0).value());
}

absl::StatusOr<bool> PageBuilder::VisitRange(const RecentBlocksReply& core, const BlockRange& range, Sources sources,
                                             TaskReader& reader) {
  // A coarse filter usually fills its page with the first tasks that it meets.
  const bool starts_small = query_.filter.is_coarse() && !query_.count_only && !had_partial_window_;
  const size_t scan_cost = starts_small ? std::min(kTaskCost * (query_.page_size + 1), kScanCostMax) : kScanCostMax;
  ASSIGN_OR_RETURN(const BlockWindow window, ReadBlockWindow(reader, core, range, sources, scan_cost));
  had_partial_window_ |= window.first != range.first;
  cost_ += window.cost;
  for (const auto& [id, parts] : window.blocks) {
    if (parts.block != nullptr) reader.UseBlock(parts.block);
    RETURN_IF_ERROR(SkipUnreadable(VisitBlock(id, parts, reader)));
    if (sources.blocks) RETURN_IF_ERROR(SkipUnreadable(VisitUnstarted(id, parts, reader)));
    MoveBefore(id, reader);
    if (complete()) return false;
  }
  MoveBefore(window.first, reader);
  return window.first == range.first;
}

absl::Status PageBuilder::Advance(const ListByKeyReply& core, TaskReader& reader) {
  cost_ += kCommandCost;
  for (const TaskSnapshot& found : core.tasks) {
    const auto read = [&](const TaskParts& wanted, v1::Task* task) { return reader.Read(found, wanted, task); };
    RETURN_IF_ERROR(SkipUnreadable(Consider(found.task, reader, read)));
  }
  position_.before = core.more ? core.tasks.back().task.value() : 0;
  return absl::OkStatus();
}

bool PageBuilder::IsLiveLane(QueueId queue, LaneId lane) const {
  const auto found = first_lanes_.find(queue);
  return found != first_lanes_.end() && !(lane < found->second);
}

bool PageBuilder::MayMatch(const RecordSummary& record, TaskReader& reader) const {
  const bool wanted = query_.filter.MayFit(ToProto(record.state));
  if (IsFinal(record.state)) return wanted && first_lanes_.contains(record.queue);
  const TaskFilter& filter = query_.filter;
  if (filter.key() != 0 && (!record.fifo || record.lane_name != filter.key())) return false;
  if (filter.group() != 0 && !record.fifo && record.lane_name != filter.group()) return false;
  // Reading the task reports an unreadable type.
  if (!filter.type().empty() && !reader.HasName(record.type, filter.type()).value_or(true)) return false;
  // A task becomes available without a write when its time comes.
  return (wanted || query_.filter.MayFit(v1::TASK_STATE_AVAILABLE)) && IsLiveLane(record.queue, record.lane);
}

bool PageBuilder::Reach(Time wall_create_time) {
  position_.reached = std::min(position_.reached, wall_create_time);
  return wall_create_time >= oldest_wanted_ && query_.filter.FitsCreateTime(wall_create_time);
}

bool PageBuilder::FirstVisit(TaskId task) {
  if (visited_[task.slot()]) return false;
  visited_.set(task.slot());
  return true;
}

// A lease takes precedence over a record, a record over the history, and all of them over the block.
absl::Status PageBuilder::VisitBlock(uint64_t id, const BlockParts& parts, TaskReader& reader) {
  visited_.reset();
  for (const TaskSnapshot* running : parts.running) {
    if (!FirstVisit(running->task) || !query_.filter.MayFit(v1::TASK_STATE_RUNNING)) continue;
    const auto read = [&](const TaskParts& wanted, v1::Task* task) { return reader.Read(*running, wanted, task); };
    RETURN_IF_ERROR(SkipUnreadable(Consider(running->task, reader, read)));
  }
  for (const RecordSummary& record : parts.records) {
    if (FirstVisit(record.task) && Reach(reader.ToWall(record.create_time)) && MayMatch(record, reader)) {
      RETURN_IF_ERROR(ConsiderStored(record.task, reader));
    }
  }
  ASSIGN_OR_RETURN(const std::vector<HistoryAddress> addresses, DecodeAddresses(parts.finishes));
  for (auto address = addresses.rbegin(); address != addresses.rend(); ++address) {
    if (!address->queue.empty() && !first_lanes_.contains(address->queue)) continue;
    RETURN_IF_ERROR(SkipUnreadable(VisitCompleted(id, *address, reader)));
  }
  return absl::OkStatus();
}

absl::Status PageBuilder::VisitCompleted(uint64_t block, const HistoryAddress& address, TaskReader& reader) {
  const std::string key = reader.keys().History(address);
  ASSIGN_OR_RETURN(const std::string value, reader.store().Get(Family::kHistory, key));
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  cost_ += CostOfValue(value.size());
  std::vector<FinishedTask> found;
  RETURN_IF_ERROR(VisitHistory(body, [&](const FinishedTask& finished) {
    ++cost_;
    const bool wanted = !query_.filter.fields().workflows() || !finished.record.empty();  // a workflow has a record
    if (finished.task.block() == block && FirstVisit(finished.task) && Reach(reader.ToWall(finished.create_time)) &&
        wanted && first_lanes_.contains(finished.queue) && query_.filter.MayFit(finished) &&
        !CountUnread(finished.task, v1::TASK_STATE_COMPLETED)) {
      found.push_back(finished);
    }
    return true;
  }));
  for (auto finished = found.rbegin(); finished != found.rend(); ++finished) {
    const auto read = [&](const TaskParts& wanted, v1::Task* task) {
      return reader.ReadFinished(*finished, address.bucket, wanted, task);
    };
    RETURN_IF_ERROR(SkipUnreadable(Consider(finished->task, reader, read)));
  }
  return absl::OkStatus();
}

absl::Status PageBuilder::VisitUnstarted(uint64_t id, const BlockParts& parts, TaskReader& reader) {
  std::shared_ptr<const TaskBlock> block = parts.block;
  if (block == nullptr && (parts.finished != nullptr || parts.unread)) {
    cost_ += kTaskCost;
    ASSIGN_OR_RETURN(const BlockOutline* read, reader.Block(BlockId(id), query_.filter.parts().payload));
    block = read->block;
    cost_ += CostOfValue(block->body().size());
  }
  if (block == nullptr || !Reach(reader.ToWall(block->create_time()))) return absl::OkStatus();
  for (uint32_t slot = block->slot_count(); slot-- > 0;) {
    if (visited_[slot] || (parts.finished != nullptr && BlockState::Test(*parts.finished, slot))) continue;
    const bool is_due = reader.ToWall(block->extras(slot).run_time) <= reader.wall_now();
    const TaskBlock::Entry& entry = block->lane_of(slot);
    if (query_.filter.fields().workflows()) {
      ASSIGN_OR_RETURN(const bool is_graph, reader.IsGraph(entry.type));
      if (!is_graph) continue;
    }
    const v1::TaskState state = is_due ? v1::TASK_STATE_AVAILABLE : v1::TASK_STATE_SCHEDULED;
    if (!query_.filter.MayFit(state) || !IsLiveLane(entry.queue, entry.lane)) continue;
    ++cost_;
    const TaskId task(reader.keys().partition(), id, slot);
    if (!query_.filter.MayFitSpec(block->spec(slot))) {
      if (task.value() < position_.before) ++examined_;
    } else if (block->dropped(slot) || !CountUnread(task, state)) {
      RETURN_IF_ERROR(ConsiderStored(task, reader));
    }
  }
  return absl::OkStatus();
}

bool PageBuilder::CountUnread(TaskId task, v1::TaskState state) {
  if (!query_.count_only || !query_.filter.is_coarse()) return false;
  if (task.value() < position_.before && query_.filter.MayFit(state)) ++counts_[state];
  return true;
}

absl::Status PageBuilder::ConsiderStored(TaskId task, TaskReader& reader) {
  const auto read = [&](const TaskParts& wanted, v1::Task* out) { return reader.ReadStored(task, wanted, out); };
  return SkipUnreadable(Consider(task, reader, read));
}

absl::Status PageBuilder::Consider(TaskId id, TaskReader& reader, ReadTask read) {
  const bool is_full = tasks_.size() > query_.page_size;
  if (id.value() >= position_.before || (is_full && id < tasks_.rbegin()->first)) return absl::OkStatus();
  v1::Task task;
  RETURN_IF_ERROR(read(query_.filter.parts(), &task));
  cost_ += kTaskCost + CostOfValue(task.spec().payload().size());
  cost_ += task.spec().workflow().steps_size();
  const std::string queue = task.spec().queue();
  if (queue.empty() || !Reach(MicrosOf(task.create_time())) || !Allows(query_.pass.get(), Right::kRead, queue)) {
    return absl::OkStatus();
  }
  ++examined_;
  // Whether a task matches must not reveal its payload.
  const bool with_payload = Allows(query_.pass.get(), Right::kReadPayloads, queue);
  if (!with_payload) task.mutable_spec()->clear_payload();
  ASSIGN_OR_RETURN(const bool matches, query_.filter.Fits(task, &reader));
  if (!matches) return absl::OkStatus();
  if (query_.count_only) {
    ++counts_[task.state()];
    return absl::OkStatus();
  }
  task.Clear();
  RETURN_IF_ERROR(read({.attempts = true, .preview = with_payload}, &task));
  RETURN_IF_ERROR(reader.ReadLastError(id, &task));
  cost_ += CostOfValue(task.ByteSizeLong());
  Summarize(reader.wall_now(), &task);
  if (is_full) tasks_.erase(std::prev(tasks_.end()));
  tasks_.emplace(id, task);  // a copy, because cleared fields keep their memory
  return absl::OkStatus();
}

Position PageBuilder::Finish(v1::SearchTasksResponse* response) {
  for (const auto& [state, count] : counts_) {
    v1::StateCount& added = *response->add_counts();
    added.set_state(state);
    added.set_count(count);
  }
  size_t bytes = 0;
  for (auto& [id, task] : tasks_) {
    if (static_cast<uint32_t>(response->tasks_size()) == query_.page_size || bytes >= kPageBytes) {
      return {id.value() + 1, MicrosOf(task.create_time())};
    }
    bytes += task.ByteSizeLong();
    *response->add_tasks() = std::move(task);
  }
  return position_;
}

Position PageBuilder::Finish(TaskPage* page) {
  v1::SearchTasksResponse response;
  const Position next = Finish(&response);
  std::ranges::move(*response.mutable_tasks(), std::back_inserter(page->tasks));
  page->at_end = next.done();
  page->seen = examined_;
  return next;
}

}  // namespace penstock::broker::search
