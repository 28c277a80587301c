#ifndef PENSTOCK_BROKER_CLUSTER_ETCD_SELECTOR_H_
#define PENSTOCK_BROKER_CLUSTER_ETCD_SELECTOR_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/cluster/etcd/endpoint.h"
#include "common/mutex.h"

namespace penstock::broker::etcd {

// Decides which etcd cluster is the broker's, because a member that lost its disk can return as a cluster of its own.
// It surveys all addresses of cluster.etcd at the first response, and again whenever a response casts doubt.
//
// The cluster that responds at most addresses is selected. Without such a majority the selection stands, also across
// restarts, unless that cluster is silent and exactly one other has both the record and enough members to serve most
// addresses. A single address may be a load balancer, so it is sampled over several connections, and the newest record
// wins. Thread-safe.
class Selector {
 public:
  // `key` is the record's. `on_change` runs on a gRPC thread after another cluster has been selected.
  // `last_used` is the cluster id from before a restart, or 0.
  Selector(const ClusterOptions& options, std::string key, uint64_t last_used, std::function<void()> on_change);
  // Waits for the calls that it cancels.
  ~Selector();

  // Whether a response with this cluster id counts. `is_usable`: it contains a record that a broker may claim.
  bool Accepts(uint64_t cluster_id, bool is_usable);

 private:
  struct Vote {
    uint64_t cluster_id = 0;
    std::optional<std::pair<uint64_t, uint64_t>> record_version;
    size_t members = 0;  // 0: unknown
  };

  void StartSurvey() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Read(size_t address, int samples) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void AddVote(size_t address, const pb::RangeResponse& response) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void CountMembers(size_t address) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // `done` runs under the lock, and the votes are counted after it.
  template <class Response, class Request, class Done>
  void Call(size_t address, const char* method, const Request& request, Done done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Returns whether the selection has changed.
  bool Decide() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  std::optional<uint64_t> Majority() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  std::optional<uint64_t> OnlyCandidate() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const std::string key_;
  const uint64_t last_used_;
  const std::function<void()> on_change_;
  std::vector<std::unique_ptr<Endpoint>> endpoints_;  // constant until stopping_

  Mutex mu_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<uint64_t> selected_ ABSL_GUARDED_BY(mu_);
  bool has_majority_ ABSL_GUARDED_BY(mu_) = false;               // when it was last selected
  std::vector<std::optional<Vote>> votes_ ABSL_GUARDED_BY(mu_);  // by address
  int calls_ ABSL_GUARDED_BY(mu_) = 0;
  absl::Duration surveyed_at_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
};

}  // namespace penstock::broker::etcd

#endif  // PENSTOCK_BROKER_CLUSTER_ETCD_SELECTOR_H_
