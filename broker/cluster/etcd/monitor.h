#ifndef PENSTOCK_BROKER_CLUSTER_ETCD_MONITOR_H_
#define PENSTOCK_BROKER_CLUSTER_ETCD_MONITOR_H_

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "broker/cluster/etcd/endpoint.h"
#include "broker/cluster/etcd/snapshot.h"
#include "common/mutex.h"

namespace penstock::broker::etcd {

// Probes every address of cluster.etcd once per second. It has its own thread and connections, so no commit waits for
// it. Thread-safe.
class Monitor {
 public:
  // `options` are valid and outlive it.
  explicit Monitor(const ClusterOptions& options);
  ~Monitor();

  std::shared_ptr<const Snapshot> snapshot() const;

 private:
  void Run();
  void ReconnectIfPasswordChanged();
  // These return false when the monitor is stopping.
  bool ProbeAll() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool ListMembersAndAlarms() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool AwaitCalls() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // `done` runs under the lock.
  template <class Response, class Request, class Done>
  void Call(size_t endpoint, const char* method, const Request& request, Done done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const ClusterOptions& options_;

  Mutex mu_;
  CondVar changed_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  bool was_paused_ ABSL_GUARDED_BY(mu_) = false;  // this process, while calls were in flight
  int calls_ ABSL_GUARDED_BY(mu_) = 0;

  mutable Mutex snapshot_mu_;  // never held during I/O
  std::shared_ptr<const Snapshot> snapshot_ ABSL_GUARDED_BY(snapshot_mu_) = std::make_shared<Snapshot>();

  // Written by callbacks while the thread waits for them.
  std::vector<Probe> probes_;
  pb::MemberListResponse members_;
  pb::AlarmResponse alarms_;
  absl::Status list_error_;

  absl::Duration next_alarm_poll_;
  std::string password_;
  std::vector<std::unique_ptr<Endpoint>> endpoints_;  // destroyed before what their callbacks use
  std::thread thread_;
};

}  // namespace penstock::broker::etcd

#endif  // PENSTOCK_BROKER_CLUSTER_ETCD_MONITOR_H_
