#ifndef PENSTOCK_BROKER_RPC_SERVER_CREDENTIALS_H_
#define PENSTOCK_BROKER_RPC_SERVER_CREDENTIALS_H_

#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "broker/rpc/guard/tls_files.h"
#include "grpcpp/security/server_credentials.h"

namespace penstock::broker {

// Plain text without `tls`. Errors as CheckTlsFiles.
absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> ServerCredentials(const std::optional<TlsOptions>& tls);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_SERVER_CREDENTIALS_H_
