#ifndef PENSTOCK_COMMON_GRPC_ADDRESS_MONITOR_H_
#define PENSTOCK_COMMON_GRPC_ADDRESS_MONITOR_H_

#include <atomic>
#include <memory>
#include <set>
#include <string>
#include <thread>

#include "common/mutex.h"
#include "common/peer.h"
#include "grpcpp/channel.h"
#include "grpcpp/client_context.h"

namespace penstock {

// Cancels the calls of a channel that has gone silent while its DNS name has moved to another address. A shorter
// keepalive would also drop connections to a broker that is only slow.
//
// While the channel is in use, a thread sends a health check every second. It resolves the name when a check is
// overdue. Any thread may call the methods.
class AddressMonitor {
 public:
  AddressMonitor(std::shared_ptr<grpc::Channel> channel, std::string host);
  ~AddressMonitor();

  // Once true, every call is cancelled, and the channel should be replaced.
  bool moved() const { return moved_; }
  void MarkUsed() { used_ = true; }
  void Add(grpc::ClientContext* call);
  void Remove(grpc::ClientContext* call);

 private:
  void Run();
  // False: the monitor has stopped.
  bool AwaitNextCheck();
  void Check();
  std::set<HostBytes> Resolve() const;
  // `peer`: as gRPC reports it for the overdue health check.
  bool HasMovedFrom(const std::string& peer) const;
  void CancelCalls();

  const std::shared_ptr<grpc::Channel> channel_;
  const std::string host_;
  std::set<HostBytes> initial_addresses_;  // used by the thread only
  std::atomic<bool> used_ = false;
  std::atomic<bool> moved_ = false;
  std::atomic<bool> stopped_ = false;
  Mutex mu_;
  CondVar wake_;
  std::set<grpc::ClientContext*> calls_ ABSL_GUARDED_BY(mu_);
  std::thread thread_;
};

// The context of a call that a monitor may cancel. The monitor may be null, and must outlive the context.
class MonitoredContext : public grpc::ClientContext {
 public:
  explicit MonitoredContext(AddressMonitor* monitor) : monitor_(monitor) {
    if (monitor_ != nullptr) monitor_->Add(this);
  }
  ~MonitoredContext() {
    if (monitor_ != nullptr) monitor_->Remove(this);
  }

 private:
  AddressMonitor* monitor_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_ADDRESS_MONITOR_H_
