#include "common/http/curl_client.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "common/status.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr int64_t kIdleConnectionsMax = 4;
constexpr int kPollMillisecondsMax = 1'000;

using HeaderList = std::unique_ptr<curl_slist, void (*)(curl_slist*)>;

struct Receiver {
  size_t bytes_max = 0;
  CurlResponse response;
};

size_t Receive(const char* data, size_t size, size_t count, void* receiver) {
  auto& [bytes_max, response] = *static_cast<Receiver*>(receiver);
  const size_t taken = std::min(size * count, bytes_max - response.body.size());
  response.body.append(data, taken);
  if (taken < size * count) response.too_large = true;
  return taken;  // a short count aborts the transfer
}

absl::Status CheckMulti(CURLMcode code) {
  return code == CURLM_OK ? absl::OkStatus() : absl::UnavailableError(curl_multi_strerror(code));
}

absl::StatusOr<HeaderList> ToHeaderList(std::span<const std::string> headers) {
  // The empty header keeps libcurl from waiting for "100 Continue".
  HeaderList list(curl_slist_append(nullptr, "Expect:"), curl_slist_free_all);
  if (list == nullptr) return absl::UnavailableError("out of memory");
  for (const std::string& header : headers) {
    if (header.find_first_of("\r\n") != std::string::npos) return absl::UnavailableError("a header has a line break");
    if (curl_slist_append(list.get(), header.c_str()) == nullptr) return absl::UnavailableError("out of memory");
  }
  return list;
}

}  // namespace

CurlClient::CurlClient(std::string_view program, absl::Duration timeout) {
  static const CURLcode kInitialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (kInitialized == CURLE_OK) {
    multi_.reset(curl_multi_init());
    easy_.reset(curl_easy_init());
  }
  status_ = multi_ == nullptr || easy_ == nullptr
                ? absl::UnavailableError("cannot initialize libcurl")
                : CheckMulti(curl_multi_setopt(multi_.get(), CURLMOPT_MAXCONNECTS, kIdleConnectionsMax));
  Set(CURLOPT_NOSIGNAL, 1L);
  Set(CURLOPT_QUICK_EXIT, 1L);  // otherwise a timeout waits for a hanging DNS lookup
  Set(CURLOPT_PROTOCOLS_STR, "http,https");
  Set(CURLOPT_TIMEOUT_MS, absl::ToInt64Milliseconds(timeout));
  Set(CURLOPT_USERAGENT, fmt::format("{}/{}", program, kVersion).c_str());
  Set(CURLOPT_WRITEFUNCTION, &Receive);
}

void CurlClient::Check(CURLoption option, CURLcode code) {
  if (code == CURLE_OK) return;
  status_ = absl::UnavailableError(
      fmt::format("cannot set libcurl option {}: {}", static_cast<int>(option), curl_easy_strerror(code)));
}

void CurlClient::Trust(const std::string& ca_file) {
  if (ca_file.empty()) return;
  Set(CURLOPT_CAINFO, ca_file.c_str());
  // With its default directory, libcurl would trust those CAs too, and parse the file for every connection.
  Set<const char*>(CURLOPT_CAPATH, nullptr);
}

absl::StatusOr<CurlResponse> CurlClient::Send(const CurlRequest& request, const std::stop_token& stop) {
  ASSIGN_OR_RETURN(const HeaderList headers, ToHeaderList(request.headers));
  Receiver receiver = {.bytes_max = request.response_bytes_max, .response = {}};
  Set(CURLOPT_URL, request.url.c_str());
  Set(CURLOPT_HTTPHEADER, headers.get());
  Set(CURLOPT_WRITEDATA, &receiver);
  if (request.body) {
    Set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body->size()));
    Set(CURLOPT_POSTFIELDS, request.body->empty() ? "" : request.body->data());
  } else {
    Set(CURLOPT_HTTPGET, 1L);
  }
  RETURN_IF_ERROR(status_);
  ASSIGN_OR_RETURN(receiver.response.code, Perform(stop));
  int64_t status = 0;
  if (curl_easy_getinfo(easy_.get(), CURLINFO_RESPONSE_CODE, &status) == CURLE_OK) {
    receiver.response.status = static_cast<int>(status);
  }
  return std::move(receiver.response);
}

absl::StatusOr<CURLcode> CurlClient::Perform(const std::stop_token& stop) {
  RETURN_IF_ERROR(CheckMulti(curl_multi_add_handle(multi_.get(), easy_.get())));
  const absl::Cleanup detach = [this] { curl_multi_remove_handle(multi_.get(), easy_.get()); };
  // If the wakeup fails, the poll still ends after kPollMillisecondsMax.
  const std::stop_callback wake(stop, [this] { curl_multi_wakeup(multi_.get()); });
  while (true) {
    int count = 0;
    RETURN_IF_ERROR(CheckMulti(curl_multi_perform(multi_.get(), &count)));
    if (const CURLMsg* done = curl_multi_info_read(multi_.get(), &count)) return done->data.result;
    if (stop.stop_requested()) return CURLE_ABORTED_BY_CALLBACK;
    RETURN_IF_ERROR(CheckMulti(curl_multi_poll(multi_.get(), nullptr, 0, kPollMillisecondsMax, nullptr)));
  }
}

}  // namespace penstock
