#ifndef PENSTOCK_WORKER_DAEMON_PUSH_HTTP_CLIENT_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_HTTP_CLIENT_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/http/curl_client.h"
#include "worker/daemon/push/credentials.h"
#include "worker/daemon/push/options.h"

namespace penstock::push {

struct Request {
  Url url;
  std::vector<std::string> headers;  // from HeaderLine
  std::string_view body;
  Credentials credentials;
  std::string callback_url;  // empty: status 202 completes the task
  size_t response_bytes_max = 0;
  // libcurl repeats a request if a reused connection closes without a response. A new connection prevents that.
  bool at_most_once = false;
};

struct Response {
  int status = 0;
  std::string body;
  std::string body_error;  // why the body is incomplete
  std::string content_type;
  std::string location;
  std::string retry_after;
};

// Sends one request at a time, and keeps its connections open. Addresses are checked only when connecting, so a client
// serves a single handler, whose options outlive it.
class HttpClient {
 public:
  static absl::StatusOr<std::unique_ptr<HttpClient>> Create(const Options& options);

  HttpClient(const HttpClient&) = delete;
  HttpClient& operator=(const HttpClient&) = delete;

  // Fails only if no status was received: with PermissionDenied if the host has no allowed address, or with
  // DeadlineExceeded, Cancelled or Unavailable.
  absl::StatusOr<Response> Post(const Request& request, const std::stop_token& stop);

  // If so, replace the client: it has cached CAs, TLS sessions and connections from the earlier files.
  bool TlsFilesChanged() const;

 private:
  // What libcurl's callbacks record about the current request.
  struct Transfer {
    size_t header_bytes = 0;
    bool headers_complete = false;
    bool dialed = false;
    std::string denied_address;
  };

  struct TlsFile {
    std::string path;
    uint64_t version = 0;
  };

  explicit HttpClient(const Options& options);

  void ConfigureTls();
  void SetTlsFile(CURLoption option, const std::string& path);
  absl::Status ToStatus(CURLcode code) const;
  std::string ResponseHeader(const char* name) const;
  std::string ContentEncoding() const;
  bool BodyEndsWithConnection() const;
  absl::Status CheckComplete(const Response& response) const;
  static curl_socket_t OpenSocket(void* client, curlsocktype purpose, curl_sockaddr* address);
  static size_t CountHeader(char* data, size_t size, size_t count, void* client);

  const Options& options_;
  std::vector<TlsFile> tls_files_;
  Transfer transfer_;
  char error_[CURL_ERROR_SIZE] = {};
  CurlClient curl_;
};

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_HTTP_CLIENT_H_
