#ifndef PENSTOCK_BROKER_CORE_HISTORY_OPEN_HISTORY_H_
#define PENSTOCK_BROKER_CORE_HISTORY_OPEN_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "broker/storage/history.h"

namespace penstock::broker {

struct CoreContext;

// The history records of the batch being built. They are small and mostly have one queue, so that reading or deleting
// a task costs little more than its own entry.
class OpenHistory {
 public:
  struct Record {
    HistoryAddress address;
    HistoryBuilder builder = {};
    uint32_t tasks = 0;
  };

  explicit OpenHistory(CoreContext& context) : context_(context) {}

  // Detaches the task's large values. `payload_rest` is what the input in its record lacks. The result is valid until
  // the next call.
  const HistoryAddress& Add(uint32_t bucket, FinishedTask& task, std::string_view payload_rest);
  // Nullopt: the record does not have the task.
  std::optional<FencingToken> TokenOf(const HistoryAddress& address, TaskId task) const;
  const std::vector<Record>& records() const { return records_; }
  // Writes the records, and starts again.
  void Store();

 private:
  void ChooseRecord(uint32_t bucket, QueueId queue);

  CoreContext& context_;
  std::vector<Record> records_;
  absl::flat_hash_map<std::pair<uint32_t, QueueId>, size_t> last_parts_;  // by bucket and queue
  // The record of the previous task:
  size_t current_ = 0;
  QueueId current_queue_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_HISTORY_OPEN_HISTORY_H_
