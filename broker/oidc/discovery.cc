#include "broker/oidc/discovery.h"

#include "absl/strings/strip.h"
#include "broker/oidc/key_store.h"
#include "common/secret_file.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::oidc {
namespace {

absl::StatusOr<nlohmann::json> FetchObject(const IssuerEndpoint& endpoint, const std::string& url,
                                           const std::stop_token& stop) {
  FetchRequest request = {.url = url, .ca_file = endpoint.ca_file};
  if (!endpoint.token_file.empty()) {
    ASSIGN_OR_RETURN(const std::string token, ReadSecretFile(endpoint.token_file, "token_file"));
    request.headers.push_back("Authorization: Bearer " + token);
  }
  ASSIGN_OR_RETURN(const FetchResponse response, ProcessBackend().fetch(request, stop));
  if (response.status != 200) {
    const bool denied = response.status == 401 || response.status == 403;
    return absl::UnavailableError(fmt::format("{} returned HTTP {}{}", Excerpt(url), response.status,
                                              denied ? "; check the issuer's token_file" : ""));
  }
  absl::StatusOr<nlohmann::json> object(absl::in_place, ParseObject(response.body));
  if (object->is_null()) return absl::UnavailableError(Excerpt(url) + " did not return a JSON object");
  return object;
}

}  // namespace

absl::StatusOr<nlohmann::json> FetchDiscovery(const IssuerEndpoint& endpoint, const std::stop_token& stop) {
  const std::string url = std::string(absl::StripSuffix(endpoint.url, "/")) + "/.well-known/openid-configuration";
  absl::StatusOr<nlohmann::json> document = FetchObject(endpoint, url, stop);
  RETURN_IF_ERROR(document.status());
  if (const std::string named = StringMember(*document, "issuer"); named != endpoint.url) {
    return absl::UnavailableError(
        fmt::format("the discovery document names the issuer '{}'; url must match it exactly", Excerpt(named)));
  }
  if (endpoint.url.starts_with("https:") && !StringMember(*document, "jwks_uri").starts_with("https:")) {
    return absl::UnavailableError("the discovery document has no jwks_uri that uses HTTPS");
  }
  return document;
}

absl::StatusOr<KeySet> FetchKeys(const IssuerEndpoint& endpoint, const std::string& url, const std::stop_token& stop) {
  ASSIGN_OR_RETURN(const nlohmann::json jwks, FetchObject(endpoint, url, stop));
  absl::StatusOr<KeySet> keys = KeySet::Parse(jwks);
  if (keys.ok()) StoreKeys(endpoint, jwks);
  return keys;
}

}  // namespace penstock::broker::oidc
