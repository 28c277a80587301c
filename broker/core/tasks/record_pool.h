#ifndef PENSTOCK_BROKER_CORE_TASKS_RECORD_POOL_H_
#define PENSTOCK_BROKER_CORE_TASKS_RECORD_POOL_H_

#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "broker/storage/records.h"

namespace penstock::broker {

// Reuses TaskRecords with their strings, because constructing and destroying them is a tenth of the cost of a retry.
class RecordPool {
 public:
  using Record = std::unique_ptr<records::TaskRecord>;

  // The record is empty.
  Record Take() {
    if (free_.empty()) return std::make_unique<records::TaskRecord>();
    Record record = std::move(free_.back());
    free_.pop_back();
    return record;
  }
  void Return(Record record) {
    const bool may_be_large =
        !record->input().empty() || !record->workflow_summary().empty() || !record->workflow_values().empty();
    if (may_be_large || free_.size() == kSizeMax) return;
    record->Clear();
    free_.push_back(std::move(record));
  }

 private:
  static constexpr size_t kSizeMax = 256;

  std::vector<Record> free_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_RECORD_POOL_H_
