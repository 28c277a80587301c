#ifndef PENSTOCK_BROKER_SERVER_CLUSTER_WATCH_H_
#define PENSTOCK_BROKER_SERVER_CLUSTER_WATCH_H_

#include <memory>
#include <string>

#include "broker/cluster/etcd/monitor.h"
#include "broker/cluster/health/assessor.h"
#include "broker/options/options.h"
#include "common/access/policy.h"
#include "common/mutex.h"

namespace penstock::broker {

// Keeps this broker's input to the cluster status up to date: its view of etcd, and the settings that the leader
// compares. One thread calls Update; state is thread-safe.
class ClusterWatch {
 public:
  // `options` outlive it. `policy`: null without an access file.
  ClusterWatch(const BrokerOptions& options, bool has_web_port, const std::shared_ptr<const AccessPolicy>& policy);

  // Follows reloads of the access file and of the client CA.
  void Update(const std::shared_ptr<const AccessPolicy>& policy);
  health::LocalState state() const;

 private:
  void Set(const std::string& name, const std::string& value);

  const BrokerOptions& options_;
  etcd::Monitor etcd_;
  wire::Settings settings_;
  std::shared_ptr<const AccessPolicy> policy_;  // whose fingerprint is in settings_

  mutable Mutex mu_;
  std::shared_ptr<const std::string> serialized_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_CLUSTER_WATCH_H_
