#include "broker/oidc/curl_fetch.h"

#include <utility>

#include "absl/strings/match.h"
#include "broker/oidc/jwt.h"
#include "common/access/issuers.h"
#include "common/http/curl_client.h"
#include "common/status.h"
#include "common/system_ca.h"
#include "fmt/format.h"

namespace penstock::broker::oidc {
namespace {

// libcurl's detailed messages may contain a proxy's password, and differ on every attempt.
const char* DescribeFailure(CURLcode code) {
  if (code == CURLE_WRITE_ERROR) return "the response exceeds 1 MiB";
  if (code == CURLE_PEER_FAILED_VERIFICATION) return "the certificate is not trusted for this host; check ca_file";
  return curl_easy_strerror(code);
}

}  // namespace

absl::StatusOr<FetchResponse> FetchWithCurl(const FetchRequest& request, const std::stop_token& stop) {
  if (!IsSecureUrl(request.url)) {
    return absl::UnavailableError(fmt::format("'{}' is not an HTTPS URL", Excerpt(request.url)));
  }
  CurlClient curl("penstock-broker", absl::Seconds(5));
  // Plain text stays on this machine.
  if (!absl::StartsWithIgnoreCase(request.url, "https:")) curl.Set(CURLOPT_PROXY, "");
  curl.Trust(request.ca_file.empty() ? FindSystemCaFile() : request.ca_file);
  CurlRequest sent = {.url = request.url, .headers = request.headers, .response_bytes_max = size_t{1} << 20U};
  if (!request.form.empty()) sent.body = request.form;
  ASSIGN_OR_RETURN(CurlResponse response, curl.Send(sent, stop));
  if (response.code == CURLE_OK) return FetchResponse{.status = response.status, .body = std::move(response.body)};
  return absl::UnavailableError(fmt::format("{}: {}", Excerpt(request.url), DescribeFailure(response.code)));
}

}  // namespace penstock::broker::oidc
