#ifndef PENSTOCK_BROKER_API_QUOTA_EXCHANGE_H_
#define PENSTOCK_BROKER_API_QUOTA_EXCHANGE_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "broker/model/quota.h"
#include "common/mutex.h"
#include "penstock/v1/access_service.pb.h"

namespace penstock::broker {
class Api;
}  // namespace penstock::broker

namespace penstock::broker::quota {

// Gives a broker's cores the quotas and their usage in all partitions. A partition that does not respond keeps its last
// usage. Thread-safe; must outlive the API's calls.
class Exchange {
 public:
  void SetQuotas(const std::vector<Quota>& quotas);
  // Asks all leaders for their usage, unless there are no quotas or a call is in flight. Does not wait.
  void Poll(Api& api);
  // `now` is elapsed time.
  void Record(const v1::ListQuotasResponse& response, absl::Duration now);
  std::shared_ptr<const Inputs> inputs() const;

 private:
  struct Report {
    absl::Duration time = -absl::InfiniteDuration();
    uint64_t epoch = 0;
    std::map<std::string, uint64_t> enqueued;  // by quota
  };

  std::atomic<bool> polling_ = false;
  mutable Mutex mu_;
  std::shared_ptr<const Inputs> inputs_ ABSL_GUARDED_BY(mu_) = std::make_shared<const Inputs>();
  std::map<uint32_t, Report> reports_ ABSL_GUARDED_BY(mu_);  // the latest of each partition
};

}  // namespace penstock::broker::quota

#endif  // PENSTOCK_BROKER_API_QUOTA_EXCHANGE_H_
