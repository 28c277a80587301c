#include "broker/oidc/curl_fetch.h"

#include <curl/curl.h>

#include <memory>
#include <string>

#include "absl/strings/match.h"
#include "broker/oidc/jwt.h"
#include "common/access/issuers.h"
#include "common/system_ca.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock::broker::oidc {
namespace {

constexpr long kTimeoutMilliseconds = 5'000;
constexpr size_t kResponseBytesMax = 1 << 20;

size_t AppendBody(char* data, size_t size, size_t count, void* target) {
  std::string& body = *static_cast<std::string*>(target);
  body.append(data, size * count);
  return body.size() <= kResponseBytesMax ? size * count : 0;
}

// libcurl calls it at least once per second. A non-zero result aborts the transfer.
int IsStopRequested(void* stop, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
  return static_cast<const std::stop_token*>(stop)->stop_requested() ? 1 : 0;
}

CURLcode Perform(const FetchRequest& request, const std::stop_token& stop, FetchResponse* response) {
  static const CURLcode kInitialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (kInitialized != CURLE_OK) return kInitialized;
  // The empty header keeps libcurl from waiting for "100 Continue".
  const std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers(curl_slist_append(nullptr, "Expect:"),
                                                                   curl_slist_free_all);
  const std::unique_ptr<CURL, void (*)(CURL*)> curl(curl_easy_init(), curl_easy_cleanup);
  if (curl == nullptr || headers == nullptr) return CURLE_OUT_OF_MEMORY;
  for (const std::string& header : request.headers) {
    if (header.find_first_of("\r\n") != std::string::npos) return CURLE_BAD_FUNCTION_ARGUMENT;
    if (curl_slist_append(headers.get(), header.c_str()) == nullptr) return CURLE_OUT_OF_MEMORY;
  }
  CURLcode code = CURLE_OK;
  const auto set = [&](CURLoption option, auto value) {
    if (code == CURLE_OK) code = curl_easy_setopt(curl.get(), option, value);
  };
  set(CURLOPT_URL, request.url.c_str());
  set(CURLOPT_HTTPHEADER, headers.get());
  set(CURLOPT_USERAGENT, fmt::format("penstock-broker/{}", kVersion).c_str());
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_QUICK_EXIT, 1L);  // otherwise a timeout waits for a hanging DNS lookup
  set(CURLOPT_TIMEOUT_MS, kTimeoutMilliseconds);
  set(CURLOPT_WRITEFUNCTION, &AppendBody);
  set(CURLOPT_WRITEDATA, &response->body);
  set(CURLOPT_NOPROGRESS, 0L);
  set(CURLOPT_XFERINFOFUNCTION, &IsStopRequested);
  set(CURLOPT_XFERINFODATA, &stop);
  if (!absl::StartsWithIgnoreCase(request.url, "https:")) set(CURLOPT_PROXY, "");  // plain text stays on this machine
  if (!request.form.empty()) set(CURLOPT_POSTFIELDS, request.form.c_str());
  if (const std::string ca_file = request.ca_file.empty() ? FindSystemCaFile() : request.ca_file; !ca_file.empty()) {
    set(CURLOPT_CAINFO, ca_file.c_str());
    set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  }
  if (code == CURLE_OK) code = curl_easy_perform(curl.get());
  long status = 0;
  if (code == CURLE_OK) code = curl_easy_getinfo(curl.get(), CURLINFO_RESPONSE_CODE, &status);
  response->status = static_cast<int>(status);
  return code;
}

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
  FetchResponse response;
  const CURLcode code = Perform(request, stop, &response);
  if (code == CURLE_OK) return response;
  return absl::UnavailableError(fmt::format("{}: {}", Excerpt(request.url), DescribeFailure(code)));
}

}  // namespace penstock::broker::oidc
