#include "broker/rpc/server_credentials.h"

#include <algorithm>

#include "common/status.h"
#include "grpcpp/security/tls_certificate_provider.h"
#include "grpcpp/security/tls_credentials_options.h"

namespace penstock::broker {

absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> ServerCredentials(const std::optional<TlsOptions>& tls) {
  if (!tls) return grpc::InsecureServerCredentials();
  RETURN_IF_ERROR(CheckTlsFiles(*tls));
  const auto refresh = static_cast<unsigned>(std::max<int64_t>(absl::ToInt64Seconds(tls->refresh_interval), 1));
  namespace experimental = grpc::experimental;
  const bool mutual = !tls->client_ca_file.empty();
  auto provider = std::make_shared<experimental::FileWatcherCertificateProvider>(tls->key_file, tls->certificate_file,
                                                                                 tls->client_ca_file, refresh);
  experimental::TlsServerCredentialsOptions options(provider);
  options.watch_identity_key_cert_pairs();
  if (mutual) {
    options.watch_root_certs();
    options.set_cert_request_type(GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY);
  }
  return experimental::TlsServerCredentials(options);
}

}  // namespace penstock::broker
