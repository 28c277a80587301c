#include "worker/relay/outbox/rejections.h"

#include <cstddef>
#include <string>
#include <string_view>

#include "common/json/syntax.h"
#include "common/names.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {
namespace {

// Small enough for any limits.message, and for the 1,000 rows of a request.
constexpr size_t kReportBytes = size_t{32} << 10U;

// The broker ignores all other uids.
bool MayBeUuid(std::string_view uid) { return uid.size() == 32 || uid.size() == 36; }

absl::Status SendRejections(Client& client, const std::string& rows_json) {
  if (rows_json.empty()) return absl::OkStatus();
  return client.Call("SourceService.RejectRows", fmt::format(R"({{"rows":[{}]}})", rows_json)).status();
}

}  // namespace

absl::Status ReportRejections(Client& client, std::span<const RowError> rows) {
  std::string json;
  for (const RowError& row : rows) {
    if (!MayBeUuid(row.key.uid)) continue;
    json += fmt::format(
        R"({}{{"uid":{},"queue":{},"reason":{}}})", json.empty() ? "" : ",", api_json::QuoteLossy(row.key.uid),
        api_json::Quote(ProblemOfName(row.queue).empty() ? row.queue : ""), api_json::Quote(ToReportText(row.message)));
    if (json.size() < kReportBytes) continue;
    RETURN_IF_ERROR(SendRejections(client, json));
    json.clear();
  }
  return SendRejections(client, json);
}

}  // namespace penstock::relay::outbox
