#ifndef PENSTOCK_BROKER_OIDC_BACKEND_H_
#define PENSTOCK_BROKER_OIDC_BACKEND_H_

// What OpenID Connect needs from libcurl and cjose. Only penstock-broker links them, so that users of
// penstock::test_broker need neither.

#include <functional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace penstock::broker::oidc {

struct FetchRequest {
  std::string url;
  std::string ca_file = {};               // empty: the system's CAs
  std::vector<std::string> headers = {};  // "Name: value"
  std::string form = {};                  // a URL-encoded body to POST; empty: GET
};

struct FetchResponse {
  int status = 0;
  std::string body;
};

// Whether one public key has signed this JWS in compact form. Thread-safe.
using SignatureCheck = std::function<bool(std::string_view jws)>;

struct Backend {
  // Blocks for up to 5 s. Requires IsSecureUrl, and follows no redirect. Unavailable: there is no complete response.
  std::function<absl::StatusOr<FetchResponse>(const FetchRequest&, const std::stop_token&)> fetch;
  std::function<absl::StatusOr<SignatureCheck>(const std::string& jwk)> import_key;
};

// Defined in the library penstock_oidc_backend.
Backend LinkedBackend();

// Set by main before any thread starts. Empty in a program without OpenID Connect, which rejects issuers.
inline Backend& ProcessBackend() {
  static auto* const backend = new Backend;
  return *backend;
}

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_BACKEND_H_
