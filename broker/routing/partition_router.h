#ifndef PENSTOCK_BROKER_ROUTING_PARTITION_ROUTER_H_
#define PENSTOCK_BROKER_ROUTING_PARTITION_ROUTER_H_

#include <functional>
#include <memory>
#include <vector>

#include "broker/api/merge.h"
#include "broker/api/router.h"
#include "broker/routing/cooling_spreader.h"
#include "broker/routing/destination.h"
#include "broker/routing/forwarder.h"

namespace penstock::broker {

// Answers a call with this broker's API where it leads the call's partition, and otherwise passes the call on.
class PartitionRouter final : public Router {
 public:
  // The APIs, by their partitions, outlive it. `tls`: that among brokers.
  PartitionRouter(std::vector<Api*> apis, const TlsOptions& tls)
      : apis_(std::move(apis)), coolings_(apis_, forwarder_), forwarder_(tls, calls) {}

  void Run(const Method& method, const google::protobuf::Message& request, google::protobuf::Message* response,
           Call& call) override;
  void Open(const Method& method, std::shared_ptr<const google::protobuf::Message> request, Caller caller,
            std::shared_ptr<OutStream> stream) override;
  void Audit(v1::AuditEntry entry, std::function<void()> done) override;
  void EnterEngine(uint8_t partition) override { coolings_.Follow(partition); }
  const Placement& placement() const override { return front().context.limits.placement; }
  absl::Status Misplaced() const override;
  Api& api(uint8_t partition) const override { return *apis_[partition]; }

  // What another broker has passed on.
  void TakeAuditEntry(const wire::AuditEntry& passed, const Forwarder::Done& done);
  void TakeCoolings(const wire::Coolings& passed, const Forwarder::Done& done);
  CoolingSpreader& coolings() { return coolings_; }

 private:
  using AllDone = std::function<void(std::vector<PartAnswer>)>;

  Api& front() const { return *apis_.front(); }
  // A caller who is not let in learns nothing of the partitions.
  absl::StatusOr<Destination> Admit(const Method& method, const google::protobuf::Message& request,
                                    const Caller& caller) const;
  // The API for a call that another broker has passed on.
  absl::StatusOr<Api*> ApiFor(const Caller::PassedOn& passed_on) const;
  uint8_t AnyLed() const;
  // Where the call is passed on to; `caller` is marked for that. Empty: it stays here, to be answered or refused.
  std::string LeaderFor(const Method& method, uint8_t partition, Caller* caller) const;

  void RunIn(uint8_t partition, const Method& method, const google::protobuf::Message& request,
             google::protobuf::Message* response, Call& call);
  // `request` lives until `done` is called. `here`: by this broker's members.
  void RunInAll(const google::protobuf::Message& request, const Caller& caller, absl::Duration patience, bool here,
                AllDone done);
  void Gather(const Method& method, const google::protobuf::Message& request, google::protobuf::Message* response,
              Call& call);
  void Search(const Destination& destination, const Method& method, const google::protobuf::Message& request,
              google::protobuf::Message* response, Call& call);

  const std::vector<Api*> apis_;
  CoolingSpreader coolings_;  // outlives the calls of the forwarder, which end in it
  Forwarder forwarder_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_PARTITION_ROUTER_H_
