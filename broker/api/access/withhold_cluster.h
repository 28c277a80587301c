#ifndef PENSTOCK_BROKER_API_ACCESS_WITHHOLD_CLUSTER_H_
#define PENSTOCK_BROKER_API_ACCESS_WITHHOLD_CLUSTER_H_

// Every reader may see the cluster's brokers and health, but not the queues and principals of other teams.

#include <string_view>

#include "broker/api/access/gate.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// Brokers exchange their problems and notices as text, so these phrases identify the restricted ones.
inline constexpr std::string_view kDeniedCallsPhrase = "access was denied";
inline constexpr std::string_view kIssuerKeysPhrase = "cannot fetch the keys of issuer";
inline constexpr std::string_view kMisplacedPhrase = "belongs to partition";

// Such a line requires the operate permission for all queues, like the whole audit log.
bool IsAccessNotice(std::string_view line);
// Such a line requires the read permission for all queues.
bool NamesQueues(std::string_view line);

// Filters the Cluster in a response, if it has one.
void WithholdCluster(const Pass* pass, google::protobuf::Message* response);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_WITHHOLD_CLUSTER_H_
