#ifndef PENSTOCK_BROKER_CORE_QUOTA_RESERVE_H_
#define PENSTOCK_BROKER_CORE_QUOTA_RESERVE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "broker/core/quota/account.h"

namespace penstock::broker::quota {

// The part of a quota's rate that serves light producers while the account is in debt. See README.md.
class Reserve {
 public:
  explicit Reserve(const Account& account) : rate_(account.quota.enqueue_rate), burst_(account.burst()) {}

  // The partitions that enqueue for the quota divide the reserve equally.
  void set_partitions(size_t count) { partitions_ = count; }

  // How long until the reserve admits the request; 0 if it does now, and nullopt if the request is too large.
  std::optional<Span> TimeUntilAdmitted(std::string_view queue, uint64_t tasks, Time now) const;
  // Records a stored request, whether or not it needed the reserve.
  void Charge(std::string_view queue, uint64_t tasks, Time now);

 private:
  // A leaky bucket that holds up to `burst_` tasks.
  struct Bucket {
    double level = 0;
    Time time = 0;
    double LevelAt(Time now, double rate) const;
  };
  struct Flow {
    Bucket bucket;
    double average = 0;  // tasks per second at `bucket.time`; decays exponentially
    double AverageAt(Time now) const;
  };
  // The hash of a queue's name, and a class of request sizes.
  using FlowKey = std::pair<uint64_t, int>;

  static FlowKey KeyOf(std::string_view queue, uint64_t tasks);
  double shared_rate() const { return rate_ / 2 / static_cast<double>(partitions_); }
  double flow_rate() const { return shared_rate() / 2; }

  double rate_;
  double burst_;
  size_t partitions_ = 1;
  Bucket shared_;
  std::map<FlowKey, Flow> flows_;
  size_t prune_size_ = 0;  // idle flows are erased once there are more than this
};

}  // namespace penstock::broker::quota

#endif  // PENSTOCK_BROKER_CORE_QUOTA_RESERVE_H_
