#ifndef PENSTOCK_BROKER_CLUSTER_CLUSTER_OPTIONS_H_
#define PENSTOCK_BROKER_CLUSTER_CLUSTER_OPTIONS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "broker/rpc/guard/tls_files.h"
#include "common/placement.h"

namespace penstock::broker {

// broker/options/option_declarations.cc says what each is for.
struct ClusterOptions {
  std::vector<std::string> etcd;  // none: the broker is standalone
  std::string etcd_user;          // empty: no password authentication
  std::string etcd_password_file;
  std::string name = "penstock";
  std::string broker_name;  // empty: the machine's
  std::string address;      // empty: port 7422 beside the API
  std::string host;         // empty: see addresses.h
  std::string zone;         // empty: unknown
  uint32_t copies = 2;
  absl::Duration failover_after = absl::Milliseconds(1'500);
  bool always_forward = false;
  uint64_t keep_log = uint64_t{1} << 30;
  TlsOptions tls;                       // its client_ca_file is the authority of brokers and of etcd
  std::vector<std::string> partitions;  // as Placement::Make takes them

  bool on() const { return !etcd.empty(); }
  // REQUIRES: the options are valid.
  Placement placement() const { return *Placement::Make(partitions); }
  bool UsesTls() const { return !tls.certificate_file.empty(); }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_CLUSTER_OPTIONS_H_
