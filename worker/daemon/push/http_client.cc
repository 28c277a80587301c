#include "worker/daemon/push/http_client.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/hash/hash.h"
#include "absl/memory/memory.h"
#include "common/json/media_type.h"
#include "common/peer.h"
#include "common/status.h"
#include "common/system_ca.h"
#include "common/version.h"
#include "fmt/format.h"
#include "worker/daemon/push/body.h"

namespace penstock::push {
namespace {

constexpr size_t kHeaderBytesMax = 256 << 10;
constexpr long kIdleConnectionsMax = 4;
constexpr int kPollMillisecondsMax = 1'000;

// Changes when the file is written, replaced or removed.
uint64_t FileVersion(const std::string& path) {
  struct stat info = {};
  if (stat(path.c_str(), &info) != 0) return 0;
  return absl::HashOf(info.st_ino, info.st_size, info.st_ctim.tv_sec, info.st_ctim.tv_nsec);
}

absl::Status CheckMulti(CURLMcode code) {
  return code == CURLM_OK ? absl::OkStatus() : absl::UnavailableError(curl_multi_strerror(code));
}

}  // namespace

absl::Status HttpClient::InitializeLibrary() {
  const CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (code == CURLE_OK) return absl::OkStatus();
  return absl::InternalError(fmt::format("cannot initialize libcurl: {}", curl_easy_strerror(code)));
}

absl::StatusOr<std::unique_ptr<HttpClient>> HttpClient::Create(const Options& options) {
  std::unique_ptr<HttpClient> client = absl::WrapUnique(new HttpClient(options));
  if (client->multi_ == nullptr || client->easy_ == nullptr)
    return absl::UnavailableError("cannot create a libcurl handle");
  RETURN_IF_ERROR(client->Configure());
  RETURN_IF_ERROR(client->ConfigureTls());
  return client;
}

template <class Value>
absl::Status HttpClient::Set(CURLoption option, Value value) {
  const CURLcode code = curl_easy_setopt(easy_.get(), option, value);
  if (code == CURLE_OK) return absl::OkStatus();
  return absl::UnavailableError(
      fmt::format("cannot set libcurl option {}: {}", static_cast<int>(option), curl_easy_strerror(code)));
}

absl::Status HttpClient::Configure() {
  RETURN_IF_ERROR(CheckMulti(curl_multi_setopt(multi_.get(), CURLMOPT_MAXCONNECTS, kIdleConnectionsMax)));
  RETURN_IF_ERROR(Set(CURLOPT_NOSIGNAL, 1L));
  RETURN_IF_ERROR(Set(CURLOPT_QUICK_EXIT, 1L));  // otherwise a timeout waits for a hanging DNS lookup
  RETURN_IF_ERROR(Set(CURLOPT_TCP_KEEPALIVE, 1L));
  RETURN_IF_ERROR(Set(CURLOPT_PROTOCOLS_STR, "http,https"));
  // Setting these two overrides the proxy variables of the environment.
  RETURN_IF_ERROR(Set(CURLOPT_PROXY, options_.proxy.c_str()));
  RETURN_IF_ERROR(Set(CURLOPT_NOPROXY, ""));
  RETURN_IF_ERROR(Set(CURLOPT_TIMEOUT_MS, static_cast<long>(absl::ToInt64Milliseconds(options_.timeout))));
  RETURN_IF_ERROR(
      Set(CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(absl::ToInt64Milliseconds(options_.connect_timeout))));
  RETURN_IF_ERROR(Set(CURLOPT_USERAGENT, fmt::format("penstock-worker/{}", kVersion).c_str()));
  RETURN_IF_ERROR(Set(CURLOPT_ACCEPT_ENCODING, "identity"));
  RETURN_IF_ERROR(Set(CURLOPT_HTTP_CONTENT_DECODING, 0L));  // libcurl would accept truncated gzip data
  RETURN_IF_ERROR(Set(CURLOPT_ERRORBUFFER, error_));
  RETURN_IF_ERROR(Set(CURLOPT_HEADERFUNCTION, &CountHeader));
  RETURN_IF_ERROR(Set(CURLOPT_HEADERDATA, this));
  RETURN_IF_ERROR(Set(CURLOPT_WRITEFUNCTION, &Receive));
  RETURN_IF_ERROR(Set(CURLOPT_WRITEDATA, this));
  RETURN_IF_ERROR(Set(CURLOPT_OPENSOCKETFUNCTION, &OpenSocket));
  return Set(CURLOPT_OPENSOCKETDATA, this);
}

absl::Status HttpClient::ConfigureTls() {
  if (const std::string ca_file = options_.ca_file.empty() ? FindSystemCaFile() : options_.ca_file; !ca_file.empty()) {
    RETURN_IF_ERROR(SetTlsFile(CURLOPT_CAINFO, ca_file));
    // With its default directory, libcurl would trust those CAs too, and parse the file for every connection.
    RETURN_IF_ERROR(Set<const char*>(CURLOPT_CAPATH, nullptr));
  }
  if (!options_.proxy_ca_file.empty()) {
    RETURN_IF_ERROR(SetTlsFile(CURLOPT_PROXY_CAINFO, options_.proxy_ca_file));
    RETURN_IF_ERROR(Set<const char*>(CURLOPT_PROXY_CAPATH, nullptr));
  } else if (const std::string ca_file = FindSystemCaFile(); !options_.proxy.empty() && !ca_file.empty()) {
    RETURN_IF_ERROR(SetTlsFile(CURLOPT_PROXY_CAINFO, ca_file));
  }
  if (options_.cert_file.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(SetTlsFile(CURLOPT_SSLCERT, options_.cert_file));
  return SetTlsFile(CURLOPT_SSLKEY, options_.key_file);
}

absl::Status HttpClient::SetTlsFile(CURLoption option, const std::string& path) {
  tls_files_.push_back({path, FileVersion(path)});
  return Set(option, path.c_str());
}

bool HttpClient::TlsFilesChanged() const {
  return std::any_of(tls_files_.begin(), tls_files_.end(),
                     [](const TlsFile& file) { return FileVersion(file.path) != file.version; });
}

absl::Status HttpClient::Prepare(const Request& request) {
  transfer_ = Transfer();
  transfer_.body_bytes_max = request.response_bytes_max;
  error_[0] = '\0';
  headers_.reset(curl_slist_append(nullptr, "Expect:"));  // keeps libcurl from waiting for "100 Continue"
  const auto append = [this](const std::string& line) {
    return curl_slist_append(headers_.get(), line.c_str()) != nullptr;
  };
  if (headers_ == nullptr || !std::all_of(request.headers.begin(), request.headers.end(), append)) {
    return absl::UnavailableError("out of memory");
  }
  RETURN_IF_ERROR(Set(CURLOPT_HTTPHEADER, headers_.get()));
  RETURN_IF_ERROR(Set(CURLOPT_URL, request.url.text.c_str()));
  RETURN_IF_ERROR(Set(CURLOPT_FRESH_CONNECT, request.at_most_once ? 1L : 0L));
  RETURN_IF_ERROR(Set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size())));
  return Set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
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

size_t HttpClient::Receive(char* data, size_t size, size_t count, void* client) {
  Transfer& transfer = static_cast<HttpClient*>(client)->transfer_;
  const size_t taken = std::min(size * count, transfer.body_bytes_max - transfer.body.size());
  transfer.body.append(data, taken);
  transfer.too_large |= taken < size * count;
  return taken;  // a short count aborts the transfer
}

absl::Status HttpClient::Perform(const std::stop_token& stop) {
  // If the wakeup fails, the poll still ends after kPollMillisecondsMax.
  const std::stop_callback wake(stop, [this] { curl_multi_wakeup(multi_.get()); });
  while (true) {
    int count = 0;
    RETURN_IF_ERROR(CheckMulti(curl_multi_perform(multi_.get(), &count)));
    if (const CURLMsg* done = curl_multi_info_read(multi_.get(), &count)) return ToStatus(done->data.result);
    if (stop.stop_requested()) return absl::CancelledError("the run was cancelled");
    RETURN_IF_ERROR(CheckMulti(curl_multi_poll(multi_.get(), nullptr, 0, kPollMillisecondsMax, nullptr)));
  }
}

absl::Status HttpClient::ToStatus(CURLcode code) const {
  if (transfer_.too_large) return BodyTooLargeError(transfer_.body_bytes_max);
  if (code == CURLE_OK) return absl::OkStatus();
  if (!transfer_.dialed && !transfer_.denied_address.empty()) {
    return absl::PermissionDeniedError(
        fmt::format("the address {} is neither public nor in allow_networks", transfer_.denied_address));
  }
  // The detailed message about an invalid proxy would include its password.
  const bool detailed = error_[0] != '\0' && (options_.proxy.empty() || std::strchr(error_, '\'') == nullptr);
  const char* const message = detailed ? error_ : curl_easy_strerror(code);
  return code == CURLE_OPERATION_TIMEDOUT ? absl::DeadlineExceededError(message) : absl::UnavailableError(message);
}

std::string HttpClient::ResponseHeader(const char* name) const {
  curl_header* header = nullptr;
  return curl_easy_header(easy_.get(), name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value : "";
}

std::string HttpClient::ContentEncoding() const {
  std::string joined;
  curl_header* header = nullptr;
  for (size_t i = 0; curl_easy_header(easy_.get(), "Content-Encoding", i, CURLH_HEADER, -1, &header) == CURLHE_OK;
       ++i) {
    joined.append(i == 0 ? "" : ",").append(header->value);
  }
  return joined;
}

bool HttpClient::BodyEndsWithConnection() const {
  long version = 0;
  return curl_easy_getinfo(easy_.get(), CURLINFO_HTTP_VERSION, &version) == CURLE_OK &&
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
  RETURN_IF_ERROR(Prepare(request));
  RETURN_IF_ERROR(CheckMulti(curl_multi_add_handle(multi_.get(), easy_.get())));
  const absl::Cleanup detach = [this] { curl_multi_remove_handle(multi_.get(), easy_.get()); };
  absl::Status transferred = Perform(stop);
  long status = 0;
  // Without headers, the status could be that of the previous request.
  if (transfer_.header_bytes == 0 || curl_easy_getinfo(easy_.get(), CURLINFO_RESPONSE_CODE, &status) != CURLE_OK ||
      status < 200) {
    return transferred.ok() ? absl::UnavailableError("the response has no final status") : transferred;
  }
  Response response;
  response.status = static_cast<int>(status);
  response.content_type = ResponseHeader("Content-Type");
  response.location = ResponseHeader("Location");
  response.retry_after = ResponseHeader("Retry-After");
  absl::StatusOr<std::string> body = DecodeBody(std::move(transfer_.body), ContentEncoding(), transfer_.body_bytes_max);
  transferred.Update(body.status());
  if (body.ok()) response.body = *std::move(body);
  transferred.Update(CheckComplete(response));
  response.body_error = std::string(transferred.message());
  return response;
}

}  // namespace penstock::push
