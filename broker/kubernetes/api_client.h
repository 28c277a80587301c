#ifndef PENSTOCK_BROKER_KUBERNETES_API_CLIENT_H_
#define PENSTOCK_BROKER_KUBERNETES_API_CLIENT_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/http/curl_client.h"
#include "nlohmann/json.hpp"

namespace penstock::broker::kubernetes {

// Calls the Kubernetes API as the pod's service account. Calls block for up to 10 s. Not thread-safe.
class ApiClient {
 public:
  // FailedPrecondition outside a pod.
  static absl::StatusOr<ApiClient> InCluster();

  // PATCH takes a JSON merge patch. Returns NotFound for HTTP 404, and Unavailable for other failed requests.
  absl::StatusOr<nlohmann::json> Call(const std::string& method, const std::string& path,
                                      const nlohmann::json& body = nullptr);

  // Succeeds if a GET without credentials does.
  static absl::Status Probe(const std::string& url);

 private:
  explicit ApiClient(std::string server);

  std::string server_;
  CurlClient curl_;
};

// The value at a JSON pointer. The API omits fields that have their zero value.
template <class T>
T Field(const nlohmann::json& object, const std::string& pointer) {
  const nlohmann::json::json_pointer path(pointer);
  return object.contains(path) && !object.at(path).is_null() ? object.at(path).get<T>() : T();
}

}  // namespace penstock::broker::kubernetes

#endif  // PENSTOCK_BROKER_KUBERNETES_API_CLIENT_H_
