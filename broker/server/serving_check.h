#ifndef PENSTOCK_BROKER_SERVER_SERVING_CHECK_H_
#define PENSTOCK_BROKER_SERVER_SERVING_CHECK_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "broker/cluster/cluster_view.h"

namespace penstock::broker {

// Decides whether this broker leads a partition or is a caught-up follower of a live leader. Under load a follower is
// always a few commits behind, so lag is measured in time. No clock; one thread at a time.
class ServingCheck {
 public:
  // A follower is caught up if it applies a commit within this time of learning about it.
  static constexpr absl::Duration kMaxLag = absl::Seconds(3);
  // How long a success remains valid. It covers a failover, during which load balancers should keep the followers.
  static constexpr absl::Duration kGrace = absl::Seconds(5);

  // Returns why the partition is not served, or an empty string. Call it about once per second or more often.
  // `view` is null while the store is closed.
  std::string Check(const std::shared_ptr<const ClusterView>& view, bool engine_runs, absl::Duration now);

 private:
  bool IsCaughtUp(const ClusterView& view, absl::Duration now);

  std::shared_ptr<const ClusterView> last_view_;
  std::optional<uint64_t> target_;  // the commit whose lag is being measured
  absl::Duration target_seen_at_;
  absl::Duration serving_until_ = -absl::InfiniteDuration();
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_SERVING_CHECK_H_
