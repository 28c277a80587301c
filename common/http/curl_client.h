#ifndef PENSTOCK_COMMON_HTTP_CURL_CLIENT_H_
#define PENSTOCK_COMMON_HTTP_CURL_CLIENT_H_

#include <curl/curl.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock {

struct CurlRequest {
  std::string url;
  std::span<const std::string> headers = {};  // "Name: value"
  std::optional<std::string_view> body = {};  // absent: a GET
  size_t response_bytes_max = SIZE_MAX;
};

// What arrived, also if the transfer failed.
struct CurlResponse {
  CURLcode code = CURLE_OK;  // CURLE_ABORTED_BY_CALLBACK after a stop request
  int status = 0;
  std::string body;
  bool too_large = false;  // the body was cut at response_bytes_max
};

// Sends one HTTP or HTTPS request at a time, and keeps its connections open. Follows no redirect. Not thread-safe.
class CurlClient {
 public:
  // `program` goes into User-Agent. `timeout` applies to each request.
  CurlClient(std::string_view program, absl::Duration timeout);

  // Applies to all later requests. A failure shows in status().
  template <class Value>
  void Set(CURLoption option, Value value) {
    if (status_.ok()) Check(option, curl_easy_setopt(easy_.get(), option, value));
  }
  // Trusts only the CAs in this file. An empty path keeps libcurl's defaults.
  void Trust(const std::string& ca_file);
  // The first failure to set up the client. Send returns it too.
  const absl::Status& status() const { return status_; }

  // Unavailable if the request could not be attempted.
  absl::StatusOr<CurlResponse> Send(const CurlRequest& request, const std::stop_token& stop = {});

  // For reading the headers and other details of the last response.
  CURL* handle() const { return easy_.get(); }

 private:
  void Check(CURLoption option, CURLcode code);
  absl::StatusOr<CURLcode> Perform(const std::stop_token& stop);

  absl::Status status_;
  // Unlike curl_easy_perform, a multi handle can be woken by a stop request.
  std::unique_ptr<CURLM, CURLMcode (*)(CURLM*)> multi_{nullptr, curl_multi_cleanup};
  std::unique_ptr<CURL, void (*)(CURL*)> easy_{nullptr, curl_easy_cleanup};
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_HTTP_CURL_CLIENT_H_
