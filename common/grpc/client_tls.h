#ifndef PENSTOCK_COMMON_GRPC_CLIENT_TLS_H_
#define PENSTOCK_COMMON_GRPC_CLIENT_TLS_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace penstock {

// A client's PEM file, and the option that names it in error messages.
struct TlsFile {
  std::string option = {};
  std::string path = {};
  std::string text = {};

  bool operator==(const TlsFile&) const = default;
};

// The TLS settings of a client or worker.
struct ClientTls {
  TlsFile authorities;  // no path: the system's root certificates
  TlsFile certificate;
  TlsFile key;
  std::string server_name = {};
  std::optional<bool> enabled = {};

  bool has_settings() const {
    return !authorities.path.empty() || !certificate.path.empty() || !key.path.empty() || !server_name.empty();
  }
  bool on() const { return enabled.value_or(has_settings()); }
  bool operator==(const ClientTls&) const = default;
};

// Parses PENSTOCK_TLS. Absent: the variable is unset or empty.
absl::StatusOr<std::optional<bool>> TlsEnabledByEnvironment();
// Returns `configured` if it sets anything, and otherwise the settings in the PENSTOCK_TLS* variables.
absl::StatusOr<ClientTls> ResolveClientTls(const ClientTls& configured);
// Reads the files. InvalidArgument: one is unreadable or invalid, or the key does not match the certificate.
absl::Status ReadTlsFiles(ClientTls* tls);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_CLIENT_TLS_H_
