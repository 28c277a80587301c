#include "broker/kubernetes/api_client.h"

#include <curl/curl.h>

#include <cstdint>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "common/secret_file.h"
#include "fmt/format.h"

namespace penstock::broker::kubernetes {
namespace {

constexpr const char* kTokenFile = "/var/run/secrets/kubernetes.io/serviceaccount/token";
constexpr const char* kCaFile = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";

size_t AppendBody(const char* data, size_t size, size_t count, void* body) {
  static_cast<std::string*>(body)->append(data, size * count);
  return size * count;
}

}  // namespace

ApiClient::ApiClient(std::string server) : server_(std::move(server)), curl_(curl_easy_init(), curl_easy_cleanup) {}

absl::StatusOr<ApiClient> ApiClient::InCluster() {
  const char* host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (host == nullptr || port == nullptr) {
    return absl::FailedPreconditionError("KUBERNETES_SERVICE_HOST or its port is not set; run this in a pod");
  }
  const bool ipv6 = std::string_view(host).find(':') != std::string_view::npos;
  return ApiClient(ipv6 ? fmt::format("https://[{}]:{}", host, port) : fmt::format("https://{}:{}", host, port));
}

absl::StatusOr<nlohmann::json> ApiClient::Call(const std::string& method, const std::string& path,
                                               const nlohmann::json& body) {
  // The kubelet rotates the token.
  const absl::StatusOr<std::string> token = ReadSecretFile(kTokenFile);
  if (!token.ok()) return token.status();
  const char* type =
      method == "PATCH" ? "Content-Type: application/merge-patch+json" : "Content-Type: application/json";
  const std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers(
      curl_slist_append(curl_slist_append(nullptr, type), ("Authorization: Bearer " + *token).c_str()),
      curl_slist_free_all);
  curl_easy_setopt(curl_.get(), CURLOPT_HTTPHEADER, headers.get());
  curl_easy_setopt(curl_.get(), CURLOPT_CAINFO, kCaFile);
  curl_easy_setopt(curl_.get(), CURLOPT_CUSTOMREQUEST, method.c_str());
  if (!body.is_null()) curl_easy_setopt(curl_.get(), CURLOPT_COPYPOSTFIELDS, body.dump().c_str());
  const absl::StatusOr<std::string> response = Perform(server_ + path);
  if (!response.ok()) return response.status();
  nlohmann::json object = nlohmann::json::parse(*response, nullptr, /*allow_exceptions=*/false);
  if (!object.is_object()) return absl::UnavailableError(path + ": the response is not a JSON object");
  return absl::StatusOr<nlohmann::json>(absl::in_place, std::move(object));
}

absl::Status ApiClient::Probe(const std::string& url) {
  curl_easy_setopt(curl_.get(), CURLOPT_FORBID_REUSE, 1L);
  return Perform(url).status();
}

absl::StatusOr<std::string> ApiClient::Perform(const std::string& url) {
  std::string body;
  curl_easy_setopt(curl_.get(), CURLOPT_URL, url.c_str());
  curl_easy_setopt(curl_.get(), CURLOPT_NOPROXY, "*");
  curl_easy_setopt(curl_.get(), CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl_.get(), CURLOPT_TIMEOUT, 10L);
  // With HTTP/2, a timeout would leave a dead connection in the pool.
  curl_easy_setopt(curl_.get(), CURLOPT_HTTP_VERSION, int64_t{CURL_HTTP_VERSION_1_1});
  curl_easy_setopt(curl_.get(), CURLOPT_WRITEFUNCTION, AppendBody);
  curl_easy_setopt(curl_.get(), CURLOPT_WRITEDATA, &body);
  const CURLcode result = curl_easy_perform(curl_.get());
  int64_t code = 0;
  curl_easy_getinfo(curl_.get(), CURLINFO_RESPONSE_CODE, &code);
  curl_easy_reset(curl_.get());
  if (result != CURLE_OK) return absl::UnavailableError(fmt::format("{}: {}", url, curl_easy_strerror(result)));
  if (code / 100 == 2) return body;
  const auto message = Field<std::string>(nlohmann::json::parse(body, nullptr, /*allow_exceptions=*/false), "/message");
  const std::string error = fmt::format("{}: HTTP {} {}", url, code, message.empty() ? body.substr(0, 200) : message);
  return code == 404 ? absl::NotFoundError(error) : absl::UnavailableError(error);
}

}  // namespace penstock::broker::kubernetes
