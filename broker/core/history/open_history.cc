#include "broker/core/history/open_history.h"

#include <algorithm>

#include "broker/core/state/core_context.h"

namespace penstock::broker {
namespace {

// A reader decodes all entries before its own.
constexpr uint32_t kTasksPerHistoryRecord = 256;
// Further queues share records. Otherwise, a commit with a thousand queues would write a key for each task.
constexpr size_t kQueuesWithOwnHistory = 8;

}  // namespace

const HistoryAddress& OpenHistory::Add(uint32_t bucket, FinishedTask& task, std::string_view payload_rest) {
  const CoreOptions& options = context_.options;
  if (task.result.size() > options.history_value_bytes) {
    context_.PutBody(Family::kHistory, context_.keys.DetachedResult(bucket, task.task), task.result);
    task.detached_result_bytes = static_cast<uint32_t>(std::exchange(task.result, {}).size());
  }
  if (!payload_rest.empty()) {
    context_.PutBody(Family::kHistory, context_.keys.DetachedPayload(bucket, task.task), payload_rest);
    task.detached_payload_bytes = static_cast<uint32_t>(payload_rest.size());
  }
  if (task.queue != current_queue_ || records_[current_].address.bucket != bucket) ChooseRecord(bucket, task.queue);
  if (const Record& full = records_[current_];
      full.tasks == kTasksPerHistoryRecord || full.builder.bytes() >= options.history_record_bytes) {
    HistoryAddress next = full.address;
    ++next.part;
    last_parts_[{bucket, next.queue}] = current_ = records_.size();
    records_.push_back({next});
  }
  Record& record = records_[current_];
  record.builder.Add(task, context_.now.wall);
  ++record.tasks;
  return record.address;
}

void OpenHistory::ChooseRecord(uint32_t bucket, QueueId queue) {
  current_queue_ = queue;
  if (last_parts_.size() >= kQueuesWithOwnHistory && !last_parts_.contains({bucket, queue})) queue = QueueId();
  const auto [found, added] = last_parts_.try_emplace({bucket, queue}, records_.size());
  if (added) records_.push_back({{bucket, context_.sequence, queue}});
  current_ = found->second;
}

std::optional<FencingToken> OpenHistory::TokenOf(const HistoryAddress& address, TaskId task) const {
  const auto record = std::ranges::find(records_, address, &Record::address);
  return record == records_.end() ? std::nullopt : record->builder.TokenOf(task);
}

void OpenHistory::Store() {
  if (records_.empty()) return;
  for (Record& record : records_) {
    context_.PutBody(Family::kHistory, context_.keys.History(record.address), record.builder.Finish(context_.now.wall));
  }
  records_.clear();
  last_parts_.clear();
  current_queue_ = QueueId();
}

}  // namespace penstock::broker
