#ifndef PENSTOCK_BROKER_ROUTING_PARTITION_ROUTER_H_
#define PENSTOCK_BROKER_ROUTING_PARTITION_ROUTER_H_

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "broker/api/merge.h"
#include "broker/api/router.h"
#include "broker/cluster/cluster_options.h"
#include "broker/routing/cooling_spreader.h"
#include "broker/routing/destination.h"
#include "broker/routing/forwarder.h"

namespace penstock::broker {

// Answers a call with this broker's API where it leads the call's partition, and otherwise passes the call on.
class PartitionRouter final : public Router, public StreamForwarder {
 public:
  // The APIs, by their partitions, outlive it.
  PartitionRouter(std::vector<Api*> apis, const ClusterOptions& options)
      : apis_(std::move(apis)),
        always_forwards_(options.always_forward),
        coolings_(apis_, forwarder_),
        forwarder_(options.tls, calls) {}

  void Run(const Method& method, const google::protobuf::Message& request, google::protobuf::Message* response,
           Call& call) override;
  void Open(const Method& method, std::shared_ptr<const google::protobuf::Message> request, Caller caller,
            std::shared_ptr<OutStream> stream) override;
  void Audit(v1::AuditEntry entry, std::function<void()> done) override;
  void RevokeCookies(uint8_t partition, const std::vector<sign_out::CookieId>& cookies, Forwarder::Done done) override;
  void EnterEngine(uint8_t partition) override {
    if (is_partitioned()) coolings_.Follow(partition);
  }
  const Placement& placement() const override { return front().context.limits.placement; }
  absl::Status Misplaced() const override;
  Api& api(uint8_t partition) const override { return *apis_[partition]; }

  bool always_forwards() const override { return always_forwards_; }
  StreamHandler* Forward(const Method& method, uint8_t partition, Caller caller, std::shared_ptr<const Pass> pass,
                         StreamTransport& transport) override;
  absl::Status CheckSender(const Caller::PassedOn& passed_on) const override { return ApiFor(passed_on).status(); }

  // Cancels the calls that were forwarded to former leaders.
  void CancelStaleCalls();
  // Stops forwarding. Changes in flight get up to `grace`, so that their callers learn the outcome.
  void Stop(absl::Duration grace);

  // What another broker has passed on.
  void TakeAuditEntry(const wire::AuditEntry& passed, const Forwarder::Done& done);
  void TakeRevocations(const wire::Revocations& passed, const Forwarder::Done& done);
  void TakeCoolings(const wire::Coolings& passed, const Forwarder::Done& done);
  CoolingSpreader& coolings() { return coolings_; }

 private:
  using AllDone = std::function<void(std::vector<PartAnswer>)>;

  Api& front() const { return *apis_.front(); }
  bool is_partitioned() const { return apis_.size() > 1; }
  // A caller who is not let in learns nothing of the partitions.
  absl::StatusOr<Destination> Admit(const Method& method, const google::protobuf::Message& request,
                                    const Caller& caller) const;
  // The API for a call that another broker has passed on.
  absl::StatusOr<Api*> ApiFor(const Caller::PassedOn& passed_on) const;
  uint8_t AnyLed() const;
  // Where the call is passed on to; `caller` is marked for that. Empty: it stays here, to be answered or refused.
  std::string LeaderFor(const Method& method, uint8_t partition, Caller* caller) const;

  // Redirects the client to the leader if `status` says that a call could not be forwarded. The client may reach a
  // leader that this broker cannot, and a leader of an older release responds to forwarded calls with UNIMPLEMENTED.
  absl::Status RedirectIfUnserved(uint8_t partition, const absl::Status& status) const;

  // With one partition: the leader's view of the cluster, or this broker's if the leader does not respond.
  void RunWithLocalFallback(const Method& method, const google::protobuf::Message& request,
                            google::protobuf::Message* response, Call& call);
  void RunIn(uint8_t partition, const Method& method, const google::protobuf::Message& request,
             google::protobuf::Message* response, Call& call);
  // `request` lives until `done` is called. `here`: by this broker's members.
  void RunInAll(const Method& method, const google::protobuf::Message& request, const Caller& caller,
                absl::Duration patience, bool here, AllDone done);
  void Gather(const Method& method, const google::protobuf::Message& request, google::protobuf::Message* response,
              Call& call);
  void Search(const Destination& destination, const Method& method, const google::protobuf::Message& request,
              google::protobuf::Message* response, Call& call);

  const std::vector<Api*> apis_;
  const bool always_forwards_;
  std::atomic<bool> stopping_ = false;
  CoolingSpreader coolings_;  // outlives the calls of the forwarder, which end in it
  Forwarder forwarder_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_PARTITION_ROUTER_H_
