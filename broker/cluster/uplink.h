#ifndef PENSTOCK_BROKER_CLUSTER_UPLINK_H_
#define PENSTOCK_BROKER_CLUSTER_UPLINK_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/cluster_options.h"
#include "broker/cluster/link_client.h"
#include "broker/cluster/repair/integrity.h"
#include "broker/cluster/store_copy.h"
#include "broker/model/types.h"
#include "grpcpp/security/credentials.h"

namespace penstock::broker {

// A follower's way to the broker that the record names: it connects again and again, and fetches a copy of the store
// when it is told to or its own is corrupt. One thread.
class Uplink {
 public:
  // `on_message` and `wake` are called on other threads. The references outlive it. `was_member`: the data directory
  // has belonged to a cluster before.
  Uplink(const ClusterOptions& options, uint8_t partition, BrokerId self, const ClusterFolder& folder,
         const EntryLog& log, const repair::Integrity& integrity, bool was_member,
         std::function<void(wire::FromLeader)> on_message, std::function<void()> wake);

  // Connects to the record's leader unless that is this broker. `report` is sent now and then. Aborted: a copy is
  // complete, or the store is discarded to make room for one. Either takes effect when the store is opened next.
  absl::Status Tend(const ClusterRecord& record, absl::FunctionRef<wire::FromFollower::Report()> report, Span now);
  void Send(const Progress& progress);
  // A message of the leader has been taken. `may_copy`: the store may be replaced by the cluster's.
  void OnHeard(wire::FromLeader::Verdict verdict, bool may_copy, Span now);

  // The leader's port refuses connections, or its store is closed.
  bool leader_is_gone() const;
  // Why the leader is not heard, if that has been so for `time`; empty otherwise.
  std::string Silence(Span time, Span now) const;
  // FOREIGN also if a copy would replace data of its own.
  wire::FromLeader::Verdict verdict() const { return verdict_; }
  // Null: none is under way.
  const StoreFetch* fetch() const { return fetch_.get(); }
  // It fetches a copy, or is about to retry, instead of taking the entries that the leader sends.
  bool skips_entries() const { return (fetch_ != nullptr || !fetch_failure_.ok()) && PrefersCopy(); }
  // Of the last copy, until the next one has lasted for a while.
  const absl::Status& fetch_failure() const { return fetch_failure_; }

 private:
  absl::Status LookAtFetch(Span now);
  bool PrefersCopy() const;

  const uint8_t partition_;
  const BrokerId self_;
  const ClusterFolder& folder_;
  const EntryLog& log_;
  const repair::Integrity& integrity_;
  const std::shared_ptr<grpc::ChannelCredentials> credentials_;
  const std::function<void(wire::FromLeader)> on_message_;
  const std::function<void()> wake_;

  BrokerCard leader_;  // no address: there is none to call
  uint64_t cluster_ = 0;
  std::unique_ptr<LinkClient> link_;
  std::string last_end_;
  Span heard_ = 0;
  Span connect_at_ = 0;
  Span report_at_ = 0;
  wire::FromLeader::Verdict verdict_ = wire::FromLeader::VERDICT_UNSPECIFIED;
  std::unique_ptr<StoreFetch> fetch_;
  Span fetch_at_ = 0;
  absl::Status fetch_failure_;
  // The store was emptied. Replaying the log could fill the disk again before it reaches the deletions.
  bool avoids_replay_;
  bool leader_has_commits_ = false;
  bool suspects_leader_ = false;  // a copy from it has failed
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_UPLINK_H_
