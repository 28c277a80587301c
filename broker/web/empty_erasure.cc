#include "broker/web/empty_erasure.h"

#include <string>

#include "absl/algorithm/container.h"
#include "common/protobuf_compat.h"
#include "common/status_details.h"
#include "nlohmann/json.hpp"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker::web {

absl::Status RejectEmptyErasure(std::string_view json, const google::protobuf::Message& request) {
  const auto* start = MessageAs<v1::StartBulkJobRequest>(&request);
  if (start == nullptr || start->spec().action() != v1::BULK_ACTION_DELETE) return absl::OkStatus();
  const auto body = nlohmann::json::parse(json, nullptr, /*allow_exceptions=*/false);
  if (!body.contains("spec") || !body["spec"].contains("filter")) return absl::OkStatus();
  const nlohmann::json& filter = body["spec"]["filter"];
  if (filter.contains("queue") && start->spec().filter().queue().empty()) {
    return InvalidField("spec.filter.queue", "is empty; name a queue, or omit it to delete by tag in all queues");
  }
  if (!absl::c_linear_search(start->spec().filter().states(), v1::TASK_STATE_COMPLETED)) return absl::OkStatus();
  std::string empty;
  for (const char* name : {"tag", "group", "key", "uniqueKey", "unique_key", "parent", "where", "text"}) {
    if (!filter.contains(name)) continue;
    if (filter[name].is_string() && !filter[name].get<std::string>().empty()) return absl::OkStatus();
    empty = name;
  }
  if (empty.empty()) return absl::OkStatus();
  return InvalidField("spec.filter." + empty, "is empty, and would match every task; omit it to delete them all");
}

}  // namespace penstock::broker::web
