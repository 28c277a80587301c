#include "worker/relay/health_report.h"

#include "absl/strings/str_join.h"
#include "common/json/reader.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "google/protobuf/util/json_util.h"
#include "penstock/v1/source_service.pb.h"

namespace penstock::relay {
namespace {

v1::SourceState ReportedState(const SourceStats& stats) {
  if (stats.up) return stats.blockage.empty() ? v1::SOURCE_STATE_UP : v1::SOURCE_STATE_DOWN;
  if (stats.error.ok()) return v1::SOURCE_STATE_STARTING;
  if (IsBlind(stats.error)) return v1::SOURCE_STATE_BLIND;
  return IsContested(stats.error) ? v1::SOURCE_STATE_CONTESTED : v1::SOURCE_STATE_DOWN;
}

std::string ReportedMessage(const SourceStats& stats) {
  if (!stats.up) return std::string(stats.error.message());
  if (!stats.blockage.empty()) return stats.blockage;
  std::vector<std::string> warnings;
  if (stats.paused) {
    warnings.emplace_back("messages are waiting because the broker does not accept them; see the relay's log");
  }
  if (const uint64_t rows = stats.failed_rows.value_or(0); rows > 0) {
    warnings.push_back(fmt::format("the outbox has rejected rows ({}); see their error column", rows));
  }
  if (!stats.warning.empty()) warnings.push_back(stats.warning);
  return absl::StrJoin(warnings, ". Also, ");
}

}  // namespace

absl::StatusOr<std::string> SendHealthReport(Client& client, const HealthReport& report) {
  v1::ReportSourceRequest request;
  request.set_name(report.name);
  request.set_kind(report.kind);
  request.set_queue(report.queue);
  request.set_stopping(report.stopping);
  request.mutable_relay()->set_instance(SourceContext::Instance());
  request.mutable_relay()->set_state(ReportedState(report.stats));
  request.mutable_relay()->set_message(ToReportText(ReportedMessage(report.stats)));
  for (const std::string& gap : report.gaps) request.add_gaps(gap);
  std::string json;
  if (!google::protobuf::util::MessageToJsonString(request, &json).ok()) {
    return absl::InternalError("cannot encode the health report");
  }
  ASSIGN_OR_RETURN(const std::string reply, client.Call("SourceService.ReportSource", json));
  v1::ReportSourceResponse response;
  RETURN_IF_ERROR(api_json::ReadMessage(reply, &response));
  return response.owner();
}

std::optional<size_t> CountRelays(Client& client, const std::string& name, const std::string& queue) {
  constexpr int kListedRelaysMax = 32;
  const absl::StatusOr<std::string> reply =
      client.Call("SourceService.ListSources", fmt::format(R"({{"name": {}}})", api_json::Quote(name)));
  v1::ListSourcesResponse response;
  if (!reply.ok() || !api_json::ReadMessage(*reply, &response).ok()) return std::nullopt;
  for (const v1::Source& source : response.sources()) {
    if (source.queue() == queue && source.relays_size() < kListedRelaysMax) return source.relays_size();
  }
  return std::nullopt;
}

bool CannotTrackSource(const absl::Status& status) { return LimitOf(status) == "limits.cursors"; }

}  // namespace penstock::relay
