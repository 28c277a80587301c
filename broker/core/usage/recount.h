#ifndef PENSTOCK_BROKER_CORE_USAGE_RECOUNT_H_
#define PENSTOCK_BROKER_CORE_USAGE_RECOUNT_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/state/core_context.h"

namespace penstock::broker::usage {

// Sums the data that the audit reads, and compares the sums with the stored totals.
class Recount {
 public:
  explicit Recount(CoreContext& context) : context_(context) {}

  void AddRecord(std::string_view key, std::string_view value);
  void AddFinished(const HistoryAddress& address, const FinishedTask& task);
  void AddFile(QueueId queue, int64_t bytes) { queues_[queue] += bytes; }
  // REQUIRES: all records have been added.
  void AddBlock(const TaskBlock& block);
  // Describes each difference. `now` is the time of the last commit. Call it once.
  std::vector<std::string> Compare(Time now);

 private:
  struct Group {
    QueueId queue;
    int64_t bytes = 0;
  };

  CoreContext& context_;
  std::map<std::pair<TaskId, bool>, Group> groups_;
  std::map<QueueId, int64_t> queues_;
  std::map<std::pair<QueueId, uint32_t>, int64_t> buckets_;
};

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_RECOUNT_H_
