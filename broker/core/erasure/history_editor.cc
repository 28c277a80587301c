#include "broker/core/erasure/history_editor.h"

#include <algorithm>
#include <utility>

#include "broker/core/history/addresses.h"
#include "broker/core/lookup/key_index.h"
#include "broker/storage/history_reader.h"
#include "common/status.h"

namespace penstock::broker::erasure {
namespace {

// In bytes of memory. A read costs as much as kReadCost bytes.
constexpr size_t kMaxCostPerStep = 2 << 20;
constexpr size_t kReadCost = 4 << 10;
constexpr size_t kMaxDirectories = 16;

}  // namespace

absl::Status FilterHistory(CoreContext& context, const std::string& key, std::string_view body,
                           absl::FunctionRef<bool(FinishedTask&)> keep) {
  const auto filter = [&](FinishedTask& task) {
    if (keep(task)) return true;
    lookup::RemoveEntries(context, lookup::EntriesOf(context.keys, task));
    for (const std::string& detached : DetachedKeys(context.keys, task, Keys::BucketOfHistory(key))) {
      context.commit.Delete(Family::kHistory, detached);
    }
    return false;
  };
  ASSIGN_OR_RETURN(const std::string rest, RewriteHistory(body, filter));
  if (rest.empty()) {
    context.commit.Delete(Family::kHistory, key);
  } else {
    context.PutBody(Family::kHistory, key, rest);
    // No such key exists. The store's reclaimer looks for tombstones, and would not notice an overwritten value.
    context.commit.Delete(Family::kHistory, key + '\0');
  }
  return absl::OkStatus();
}

absl::StatusOr<const FinishedTask*> HistoryEditor::Find(TaskId task) {
  if (const auto change = changes_.find(task); change != changes_.end()) {
    if (change->second.empty()) return nullptr;
    return absl::AbortedError("the entry has changed in this step");
  }
  Directory& directory = directories_[BlockId(task.block())];
  if (!directory.addresses.contains(task)) {
    const absl::Status searched = Search(task, &directory);
    directory.searching = absl::IsAborted(searched);
    RETURN_IF_ERROR(searched);
  }
  const auto address = directory.addresses.find(task);
  if (address == directory.addresses.end()) return nullptr;
  ASSIGN_OR_RETURN(const Record* record, Read(address->second));
  const auto entry = std::partition_point(record->tasks.begin(), record->tasks.end(),
                                          [task](const FinishedTask& other) { return other.task < task; });
  return entry != record->tasks.end() && entry->task == task ? &*entry : nullptr;
}

absl::Status HistoryEditor::Search(TaskId task, Directory* directory) {
  ASSIGN_OR_RETURN(const std::vector<HistoryAddress> addresses, HistoryAddressesOf(context_, task));
  for (const HistoryAddress& address : addresses) {
    if (address.sequence == context_.sequence) {
      if (context_.history.TokenOf(address, task)) return absl::AbortedError("the task has completed in this step");
      continue;
    }
    if (directory->read.contains(address)) continue;
    ASSIGN_OR_RETURN(const Record* record, Read(address));
    for (const FinishedTask& entry : record->tasks) {
      if (entry.task.block() == task.block()) directory->addresses[entry.task] = address;
    }
    directory->read.insert(address);
    if (directory->addresses.contains(task)) break;
  }
  return absl::OkStatus();
}

absl::StatusOr<HistoryEditor::Record*> HistoryEditor::Read(const HistoryAddress& address) {
  const std::string key = context_.keys.History(address);
  if (const auto known = records_.find(key); known != records_.end()) return &known->second;
  // The janitor's range deletion may be in flight, and a rewrite would undo it.
  if (EndOfBucket(address.bucket) <= context_.now.wall) return &records_[key];
  if (cost_ >= kMaxCostPerStep) return absl::AbortedError("this step has read enough");
  cost_ += kReadCost;
  const auto value = context_.commit.Get(Family::kHistory, key);
  if (absl::IsNotFound(value.status())) return &records_[key];
  RETURN_IF_ERROR(value.status());
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, *value));
  Record& record = records_[key];
  record.body = body;
  const absl::Status decoded = VisitHistory(record.body, [&](const FinishedTask& task) {
    record.tasks.push_back(task);
    return true;
  });
  if (!decoded.ok()) {
    records_.erase(key);
    return decoded;
  }
  std::sort(record.tasks.begin(), record.tasks.end(), [](const auto& a, const auto& b) { return a.task < b.task; });
  cost_ += body.size() + record.tasks.size() * sizeof(FinishedTask);
  return &record;
}

void HistoryEditor::Remove(TaskId task) { ReplaceRecord(task, ""); }

void HistoryEditor::ReplaceRecord(TaskId task, std::string record) {
  const HistoryAddress& address = directories_.at(BlockId(task.block())).addresses.at(task);
  records_.at(context_.keys.History(address)).changed = true;
  changes_[task] = std::move(record);
}

void HistoryEditor::Flush() {
  const auto keep = [this](FinishedTask& task) {
    const auto change = changes_.find(task.task);
    if (change == changes_.end()) return true;
    if (change->second.empty()) return false;
    task.record = change->second;
    return true;
  };
  for (const auto& [key, record] : records_) {
    if (!record.changed) continue;
    const absl::Status status = FilterHistory(context_, key, record.body, keep);
    if (!status.ok()) context_.Unreadable(status, "history");
  }
  records_.clear();
  changes_.clear();
  cost_ = 0;
  if (directories_.size() > kMaxDirectories)
    std::erase_if(directories_, [](const auto& entry) { return !entry.second.searching; });
}

}  // namespace penstock::broker::erasure
