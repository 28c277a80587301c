#include "worker/daemon/push/http_client.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/memory/memory.h"
#include "common/json/media_type.h"
#include "common/peer.h"
#include "common/status.h"
#include "common/system_ca.h"
#include "fmt/format.h"
#include "worker/daemon/push/body.h"

namespace penstock::push {
namespace {

constexpr size_t kHeaderBytesMax = 256 << 10;

// Changes when the file is written, replaced or removed.
uint64_t FileVersion(const std::string& path) {
  struct stat info = {};
  if (stat(path.c_str(), &info) != 0) return 0;
  return absl::HashOf(info.st_ino, info.st_size, info.st_ctim.tv_sec, info.st_ctim.tv_nsec);
}

}  // namespace

absl::StatusOr<std::unique_ptr<HttpClient>> HttpClient::Create(const Options& options) {
  std::unique_ptr<HttpClient> client = absl::WrapUnique(new HttpClient(options));
  RETURN_IF_ERROR(client->curl_.status());
  return client;
}

HttpClient::HttpClient(const Options& options) : options_(options), curl_("penstock-worker", options.timeout) {
  curl_.Set(CURLOPT_TCP_KEEPALIVE, 1L);
  // Setting these two overrides the proxy variables of the environment.
  curl_.Set(CURLOPT_PROXY, options_.proxy.c_str());
  curl_.Set(CURLOPT_NOPROXY, "");
  curl_.Set(CURLOPT_CONNECTTIMEOUT_MS, absl::ToInt64Milliseconds(options_.connect_timeout));
  curl_.Set(CURLOPT_ACCEPT_ENCODING, "identity");
  curl_.Set(CURLOPT_HTTP_CONTENT_DECODING, 0L);  // libcurl would accept truncated gzip data
  curl_.Set(CURLOPT_ERRORBUFFER, error_);
  curl_.Set(CURLOPT_HEADERFUNCTION, &CountHeader);
  curl_.Set(CURLOPT_HEADERDATA, this);
  curl_.Set(CURLOPT_OPENSOCKETFUNCTION, &OpenSocket);
  curl_.Set(CURLOPT_OPENSOCKETDATA, this);
  ConfigureTls();
}

void HttpClient::ConfigureTls() {
  const std::string trusted = options_.ca_file.empty() ? FindSystemCaFile() : options_.ca_file;
  tls_files_.push_back({trusted, FileVersion(trusted)});
  curl_.Trust(trusted);
  if (!options_.proxy_ca_file.empty()) {
    SetTlsFile(CURLOPT_PROXY_CAINFO, options_.proxy_ca_file);
    curl_.Set<const char*>(CURLOPT_PROXY_CAPATH, nullptr);
  } else if (const std::string ca_file = FindSystemCaFile(); !options_.proxy.empty() && !ca_file.empty()) {
    SetTlsFile(CURLOPT_PROXY_CAINFO, ca_file);
  }
  if (options_.cert_file.empty()) return;
  SetTlsFile(CURLOPT_SSLCERT, options_.cert_file);
  SetTlsFile(CURLOPT_SSLKEY, options_.key_file);
}

void HttpClient::SetTlsFile(CURLoption option, const std::string& path) {
  tls_files_.push_back({path, FileVersion(path)});
  curl_.Set(option, path.c_str());
}

bool HttpClient::TlsFilesChanged() const {
  return std::any_of(tls_files_.begin(), tls_files_.end(),
                     [](const TlsFile& file) { return FileVersion(file.path) != file.version; });
}

curl_socket_t HttpClient::OpenSocket(void* client, curlsocktype, curl_sockaddr* address) {
  HttpClient& self = *static_cast<HttpClient*>(client);
  if (!self.options_.url && self.options_.proxy.empty()) {
    // An IPv6 address extends beyond the declared type of the member.
    const char* const bytes = reinterpret_cast<const char*>(address) + offsetof(curl_sockaddr, addr);
    sockaddr_storage storage = {};
    std::memcpy(&storage, bytes, std::min<size_t>(address->addrlen, sizeof(storage)));
    if (const Peer peer = Peer::From(storage); !MayDial(peer.host, self.options_.allow_networks)) {
      self.transfer_.denied_address = peer.HostText();
      return CURL_SOCKET_BAD;
    }
  }
  self.transfer_.dialed = true;
  return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

size_t HttpClient::CountHeader(char* data, size_t size, size_t count, void* client) {
  Transfer& transfer = static_cast<HttpClient*>(client)->transfer_;
  const std::string_view line(data, size * count);
  if (line.starts_with("HTTP/")) transfer.headers_complete = false;
  if (line == "\r\n" || line == "\n") transfer.headers_complete = true;
  transfer.header_bytes += size * count;
  return transfer.header_bytes <= kHeaderBytesMax ? size * count : 0;
}

absl::Status HttpClient::ToStatus(CURLcode code) const {
  if (code == CURLE_OK) return absl::OkStatus();
  if (code == CURLE_ABORTED_BY_CALLBACK) return absl::CancelledError("the run was cancelled");
  if (!transfer_.dialed && !transfer_.denied_address.empty()) {
    return absl::PermissionDeniedError(
        fmt::format("the address {} is neither public nor in allow_networks", transfer_.denied_address));
  }
  // libcurl reports a header line over its limit as a lack of memory.
  const bool in_headers = transfer_.header_bytes > 0 && !transfer_.headers_complete;
  if (transfer_.header_bytes > kHeaderBytesMax || (code == CURLE_OUT_OF_MEMORY && in_headers)) {
    return absl::UnavailableError(fmt::format("the response's headers exceed {} KiB in one line or {} KiB in total",
                                              CURL_MAX_HTTP_HEADER >> 10, kHeaderBytesMax >> 10));
  }
  // The detailed message about an invalid proxy would include its password.
  const bool detailed = error_[0] != '\0' && (options_.proxy.empty() || std::strchr(error_, '\'') == nullptr);
  const char* const message = detailed ? error_ : curl_easy_strerror(code);
  return code == CURLE_OPERATION_TIMEDOUT ? absl::DeadlineExceededError(message) : absl::UnavailableError(message);
}

std::string HttpClient::ResponseHeader(const char* name) const {
  curl_header* header = nullptr;
  return curl_easy_header(curl_.handle(), name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value : "";
}

std::string HttpClient::ContentEncoding() const {
  std::string joined;
  curl_header* header = nullptr;
  for (size_t i = 0; curl_easy_header(curl_.handle(), "Content-Encoding", i, CURLH_HEADER, -1, &header) == CURLHE_OK;
       ++i) {
    joined.append(i == 0 ? "" : ",").append(header->value);
  }
  return joined;
}

bool HttpClient::BodyEndsWithConnection() const {
  long version = 0;
  return curl_easy_getinfo(curl_.handle(), CURLINFO_HTTP_VERSION, &version) == CURLE_OK &&
         version < CURL_HTTP_VERSION_2_0 && ResponseHeader("Content-Length").empty() &&
         ResponseHeader("Transfer-Encoding").empty();
}

absl::Status HttpClient::CheckComplete(const Response& response) const {
  if (!transfer_.headers_complete) return absl::DataLossError("the connection closed before the end of the headers");
  if (!BodyEndsWithConnection() || !api_json::IsJsonMediaType(response.content_type)) return absl::OkStatus();
  const bool truncated = response.body.empty() ? response.status == 200 : IsTruncatedJson(response.body);
  return truncated ? absl::DataLossError("the connection closed before the end of the JSON value") : absl::OkStatus();
}

absl::StatusOr<Response> HttpClient::Post(const Request& request, const std::stop_token& stop) {
  if (stop.stop_requested()) return absl::CancelledError("the run was cancelled");
  transfer_ = Transfer();
  error_[0] = '\0';
  curl_.Set(CURLOPT_FRESH_CONNECT, request.at_most_once ? 1L : 0L);
  const size_t bytes_max = request.response_bytes_max;
  const CurlRequest sent = {
      .url = request.url.text, .headers = request.headers, .body = request.body, .response_bytes_max = bytes_max};
  ASSIGN_OR_RETURN(CurlResponse received, curl_.Send(sent, stop));
  absl::Status transferred = received.too_large ? BodyTooLargeError(bytes_max) : ToStatus(received.code);
  // Without headers, the status could be that of the previous request.
  if (transfer_.header_bytes == 0 || received.status < 200) {
    return transferred.ok() ? absl::UnavailableError("the response has no final status") : transferred;
  }
  Response response;
  response.status = received.status;
  response.content_type = ResponseHeader("Content-Type");
  response.location = ResponseHeader("Location");
  response.retry_after = ResponseHeader("Retry-After");
  absl::StatusOr<std::string> body = DecodeBody(std::move(received.body), ContentEncoding(), bytes_max);
  transferred.Update(body.status());
  if (body.ok()) response.body = *std::move(body);
  transferred.Update(CheckComplete(response));
  response.body_error = std::string(transferred.message());
  return response;
}

}  // namespace penstock::push
