#include "broker/kubernetes/api_client.h"

#include <array>
#include <cstdint>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "common/secret_file.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::kubernetes {
namespace {

constexpr const char* kTokenFile = "/var/run/secrets/kubernetes.io/serviceaccount/token";
constexpr const char* kCaFile = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";

CurlClient MakeDirectClient() {
  CurlClient curl("penstock-broker", absl::Seconds(10));
  curl.Set(CURLOPT_NOPROXY, "*");
  // With HTTP/2, a timeout would leave a dead connection in the pool.
  curl.Set(CURLOPT_HTTP_VERSION, int64_t{CURL_HTTP_VERSION_1_1});
  return curl;
}

absl::StatusOr<std::string> FetchBody(CurlClient& curl, const CurlRequest& request) {
  ASSIGN_OR_RETURN(CurlResponse response, curl.Send(request));
  if (response.code != CURLE_OK) {
    return absl::UnavailableError(fmt::format("{}: {}", request.url, curl_easy_strerror(response.code)));
  }
  if (response.status / 100 == 2) return std::move(response.body);
  const auto message =
      Field<std::string>(nlohmann::json::parse(response.body, nullptr, /*allow_exceptions=*/false), "/message");
  const std::string error = fmt::format("{}: HTTP {} {}", request.url, response.status,
                                        message.empty() ? response.body.substr(0, 200) : message);
  return response.status == 404 ? absl::NotFoundError(error) : absl::UnavailableError(error);
}

}  // namespace

ApiClient::ApiClient(std::string server) : server_(std::move(server)), curl_(MakeDirectClient()) {
  curl_.Trust(kCaFile);
}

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
  const std::array<std::string, 2> headers = {type, "Authorization: Bearer " + *token};
  const std::string text = body.dump();
  CurlRequest request = {.url = server_ + path, .headers = headers};
  if (!body.is_null()) request.body = text;
  curl_.Set(CURLOPT_CUSTOMREQUEST, method.c_str());
  const absl::StatusOr<std::string> response = FetchBody(curl_, request);
  if (!response.ok()) return response.status();
  nlohmann::json object = nlohmann::json::parse(*response, nullptr, /*allow_exceptions=*/false);
  if (!object.is_object()) return absl::UnavailableError(path + ": the response is not a JSON object");
  return absl::StatusOr<nlohmann::json>(absl::in_place, std::move(object));
}

absl::Status ApiClient::Probe(const std::string& url) {
  CurlClient curl = MakeDirectClient();
  return FetchBody(curl, {.url = url}).status();
}

}  // namespace penstock::broker::kubernetes
