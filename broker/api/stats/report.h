#ifndef PENSTOCK_BROKER_API_STATS_REPORT_H_
#define PENSTOCK_BROKER_API_STATS_REPORT_H_

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "broker/api/stats/history.h"
#include "penstock/v1/stats_service.pb.h"

namespace penstock::broker::stats {

// Builds a GetStats response, either from one partition's history or from the responses of all partitions. Percentiles
// are always computed from merged histograms, never averaged.
class Report {
 public:
  // Also called with kOther, whose entry may include any queue.
  using QueueFilter = absl::FunctionRef<bool(std::string_view queue)>;

  // `request` is valid and outlives the report. `readable` has the patterns of the queues that the caller may read.
  explicit Report(const v1::GetStatsRequest& request, std::vector<std::string> readable = {"*"})
      : request_(request), readable_(std::move(readable)) {}

  // Call one of these two, once. `may_read` applies unless the request names a queue.
  void AddHistory(const History::Excerpt& excerpt, Span wall_offset, QueueFilter may_read);
  // REQUIRES: at least one response, written with buckets.
  void AddPartitions(std::vector<const v1::GetStatsResponse*> parts);

  void Write(size_t rows_max, bool with_buckets, v1::GetStatsResponse* out) const;

 private:
  struct Point {
    Tally tally;
    QueueLoad load;
  };

  void AddInterval(const Interval& interval, QueueFilter may_read, Point* point);
  void AddQueue(const std::string& name, const Interval::Queue& queue, Point* point);

  const v1::GetStatsRequest& request_;
  const std::vector<std::string> readable_;
  Time start_ = kNever;
  Time end_ = 0;
  Span step_ = 0;
  bool incomplete_ = false;
  std::map<std::pair<std::string, std::string>, Tally> rows_;  // by queue and type
  Tally other_;
  std::map<Time, Point> points_;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_API_STATS_REPORT_H_
