#ifndef PENSTOCK_BROKER_API_ROUTER_H_
#define PENSTOCK_BROKER_API_ROUTER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "broker/api/methods.h"
#include "common/placement.h"

namespace penstock::broker {

// Brings each call to the leader of its partition, in a cluster; broker/routing/ implements it. Any
// thread; never blocks.
class Router {
 public:
  virtual ~Router() = default;

  // As Run and Open in guard.h.
  virtual void Run(const Method& method, const google::protobuf::Message& request, google::protobuf::Message* response,
                   Call& call) = 0;
  virtual void Open(const Method& method, std::shared_ptr<const google::protobuf::Message> request, Caller caller,
                    std::shared_ptr<OutStream> stream) = 0;
  // As AuditLog::Add. Partition 0 keeps the audit of all.
  virtual void Audit(v1::AuditEntry entry, std::function<void()> done) = 0;
  // Runs sign_out::StoreAsLeader on the partition's leader.
  virtual void RevokeCookies(uint8_t partition, const std::vector<sign_out::CookieId>& cookies,
                             std::function<void(const absl::Status&)> done) = 0;
  // An engine has begun to run the partition on this broker.
  virtual void EnterEngine(uint8_t partition) = 0;

  virtual const Placement& placement() const = 0;
  // Not OK: that placement is not the cluster's, and callers are to try another broker.
  virtual absl::Status Misplaced() const = 0;
  // This broker's own, whether it leads there or not.
  virtual Api& api(uint8_t partition) const = 0;

  // Those that are passed on, and streams both ways that have not said their partition yet.
  OpenCalls calls;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ROUTER_H_
