#include "broker/core/output/collector.h"

#include <algorithm>
#include <vector>

#include "broker/core/state/checkpoint.h"

namespace penstock::broker::output {
namespace {

// One unit is a key, or kScannedBytesPerUnit of its value.
constexpr size_t kUnitsPerStep = 512;
constexpr size_t kScannedBytesPerUnit = 4 << 10;
constexpr size_t kUnitsPerScan = 8;

}  // namespace

absl::Status Collector::Restore() {
  return ScanEach(context_.commit, Family::kIndex, context_.keys.First('G'), context_.keys.Past('G'),
                  [this](std::string_view key, std::string_view /*value*/) {
                    Schedule(TaskId(Decoder(key.substr(2)).Big64()), 0);
                    return absl::OkStatus();
                  });
}

void Collector::Add(TaskId stream, Time due) {
  context_.PutBody(Family::kIndex, context_.keys.OutputGarbage(stream), "");
  Schedule(stream, due);
}

void Collector::Reschedule(TaskId stream, Time due) {
  if (garbage_.contains(stream)) Schedule(stream, due);
}

void Collector::Schedule(TaskId stream, Time due) {
  by_due_.erase({std::exchange(garbage_[stream].due, due), stream});
  by_due_.insert({due, stream});
  next_due_ = by_due_.begin()->first;
}

void Collector::Remove(TaskId stream) {
  context_.commit.Delete(Family::kIndex, context_.keys.OutputGarbage(stream));
  if (const auto removed = garbage_.extract(stream)) by_due_.erase({removed.mapped().due, stream});
  next_due_ = by_due_.empty() ? kNever : by_due_.begin()->first;
}

void Collector::Hurry() {
  while (!by_due_.empty() && by_due_.rbegin()->first > context_.now.wall) {
    Schedule(by_due_.rbegin()->second, context_.now.wall);
  }
}

void Collector::Tick() {
  size_t budget = kUnitsPerStep + std::exchange(credit_, 0);
  while (budget > 0 && next_due_ <= context_.now.wall) {
    const TaskId stream = by_due_.begin()->second;
    const absl::StatusOr<bool> gone = DeleteParts(stream, &budget);
    budget -= std::min(budget, kUnitsPerScan);
    if (!gone.ok()) {
      context_.Unreadable(gone.status(), "the output of the deleted task " + stream.ToString());
      Schedule(stream, context_.now.wall + kMinute);
    } else if (*gone) {
      Remove(stream);
    }
  }
}

absl::StatusOr<bool> Collector::DeleteParts(TaskId stream, size_t* budget) {
  std::string& next_key = garbage_[stream].next_key;
  if (next_key.empty()) next_key = context_.keys.OutputPart(stream, 0, 0);
  std::vector<std::string> found;
  const auto collect = [&](std::string_view key, std::string_view value) {
    found.emplace_back(key);
    *budget -= std::min(*budget, 1 + value.size() / kScannedBytesPerUnit);
    return *budget > 0;
  };
  const std::string end = context_.keys.OutputPart(TaskId(stream.value() + 1), 0, 0);
  RETURN_IF_ERROR(context_.commit.Scan(Family::kIndex, next_key, end, collect));
  for (const std::string& key : found) context_.commit.Delete(Family::kIndex, key);
  if (!found.empty()) next_key = found.back();
  return *budget > 0;
}

}  // namespace penstock::broker::output
