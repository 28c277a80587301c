#ifndef PENSTOCK_BROKER_CLUSTER_ETCD_PASSWORD_H_
#define PENSTOCK_BROKER_CLUSTER_ETCD_PASSWORD_H_

#include <string>

#include "absl/status/statusor.h"

namespace penstock::broker::etcd {

// The content of cluster.etcd_password_file without trailing line breaks. An error names the file.
absl::StatusOr<std::string> ReadPassword(const std::string& path);

}  // namespace penstock::broker::etcd

#endif  // PENSTOCK_BROKER_CLUSTER_ETCD_PASSWORD_H_
