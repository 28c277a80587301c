#include "worker/relay/health_report.h"

#include "common/json/reader.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "google/protobuf/util/json_util.h"
#include "penstock/v1/source_service.pb.h"

namespace penstock::relay {
namespace {

v1::SourceState ReportedState(const SourceStats& stats) {
  if (stats.up) return v1::SOURCE_STATE_UP;
  if (stats.error.ok()) return v1::SOURCE_STATE_STARTING;
  if (IsBlind(stats.error)) return v1::SOURCE_STATE_BLIND;
  return IsContested(stats.error) ? v1::SOURCE_STATE_CONTESTED : v1::SOURCE_STATE_DOWN;
}

std::string_view ReportedMessage(const SourceStats& stats) {
  if (!stats.up) return ToStd(stats.error.message());
  if (!stats.warning.empty()) return stats.warning;
  return stats.paused ? "messages are waiting because the broker does not accept them; see the relay's log" : "";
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
  const absl::StatusOr<std::string> reply = client.Call("SourceService.ReportSource", json);
  if (absl::IsUnimplemented(reply.status())) {
    return absl::UnimplementedError("the broker cannot monitor sources or identify their owners; upgrade it");
  }
  RETURN_IF_ERROR(reply.status());
  v1::ReportSourceResponse response;
  RETURN_IF_ERROR(api_json::ReadMessage(*reply, &response));
  return response.owner();
}

bool CannotTrackSource(const absl::Status& status) {
  return absl::IsUnimplemented(status) || LimitOf(status) == "limits.cursors";
}

}  // namespace penstock::relay
