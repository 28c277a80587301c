#ifndef PENSTOCK_BROKER_CLUSTER_ADDRESSES_H_
#define PENSTOCK_BROKER_CLUSTER_ADDRESSES_H_

// Names and addresses of a broker in a cluster. Their defaults let all machines have the same configuration file.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/cluster/cluster_options.h"
#include "common/http/listen_address.h"

namespace penstock::broker {

struct EtcdAddress {
  ListenAddress at;
  bool tls = false;
};
// Takes what etcd's own tools take: "host", "host:2379", "http://host:2379/". Without a scheme `tls` decides.
// InvalidArgument says what would be valid.
absl::StatusOr<EtcdAddress> ParseEtcdAddress(std::string_view text, bool tls);

// "host:port", with brackets around an IPv6 address.
std::string JoinAddress(const std::string& host, int port);

// Where the port for brokers listens. `api`: the option grpc.address.
absl::StatusOr<ListenAddress> LinkAddress(const ClusterOptions& options, const std::string& api);

// The host by which others reach a port that listens on `listens`: cluster.host, or that address, or, if it stands for
// all of the machine's, the one from which the machine reaches etcd. It may wait for DNS.
std::string HostForOthers(const ClusterOptions& options, const ListenAddress& listens);

// The option cluster.broker_name, or the machine's name up to its first dot.
std::string BrokerName(const ClusterOptions& options);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_ADDRESSES_H_
