#include "broker/kubernetes/node_zone.h"

#include "absl/time/clock.h"
#include "broker/kubernetes/api_client.h"
#include "common/clock.h"
#include "common/logging.h"

namespace penstock::broker::kubernetes {
namespace {

absl::StatusOr<std::string> ReadZoneLabel(const std::string& node) {
  absl::StatusOr<ApiClient> api = ApiClient::InCluster();
  if (!api.ok()) return api.status();
  const absl::StatusOr<nlohmann::json> object = api->Call("GET", "/api/v1/nodes/" + node);
  if (!object.ok()) return object.status();
  auto zone = Field<std::string>(*object, "/metadata/labels/topology.kubernetes.io~1zone");
  if (zone.empty()) return absl::NotFoundError("the node has no label topology.kubernetes.io/zone");
  return zone;
}

}  // namespace

std::string ZoneOfNode(const std::string& node) {
  const absl::Duration deadline = ElapsedNow() + absl::Seconds(10);
  absl::StatusOr<std::string> zone = ReadZoneLabel(node);
  while (absl::IsUnavailable(zone.status()) && ElapsedNow() < deadline) {
    absl::SleepFor(absl::Seconds(1));
    zone = ReadZoneLabel(node);
  }
  if (zone.ok()) return *zone;
  LogFor("cluster").warn("starting without a zone node={} error={}", node, std::string(zone.status().message()));
  return "";
}

}  // namespace penstock::broker::kubernetes
