#include "broker/web/connect_error.h"

#include <iterator>
#include <memory>

#include "absl/strings/escaping.h"
#include "broker/web/json_codec.h"
#include "common/json/syntax.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "penstock/internal/v1/error_details.pb.h"

namespace penstock::broker {
namespace {

struct ConnectCode {
  const char* name;
  int http_status;
};

// By the numbers of the codes.
constexpr ConnectCode kConnectCodes[] = {{"ok", 200},
                                         {"canceled", 499},
                                         {"unknown", 500},
                                         {"invalid_argument", 400},
                                         {"deadline_exceeded", 504},
                                         {"not_found", 404},
                                         {"already_exists", 409},
                                         {"permission_denied", 403},
                                         {"resource_exhausted", 429},
                                         {"failed_precondition", 400},
                                         {"aborted", 409},
                                         {"out_of_range", 400},
                                         {"unimplemented", 501},
                                         {"internal", 500},
                                         {"unavailable", 503},
                                         {"data_loss", 500},
                                         {"unauthenticated", 401}};

const ConnectCode& ConnectCodeOf(absl::StatusCode code) {
  const auto number = static_cast<size_t>(code);
  return kConnectCodes[number < std::size(kConnectCodes) ? number : static_cast<size_t>(absl::StatusCode::kUnknown)];
}

// The optional `debug` member of a detail, with its leading comma. Empty for an unknown type.
std::string DebugMember(std::string_view type, const std::string& value) {
  std::unique_ptr<google::protobuf::Message> detail;
  if (type == "google.rpc.BadRequest") detail = std::make_unique<internal::v1::BadRequest>();
  if (type == "google.rpc.ErrorInfo") detail = std::make_unique<internal::v1::ErrorInfo>();
  if (type == "google.rpc.RetryInfo") detail = std::make_unique<internal::v1::RetryInfo>();
  if (detail == nullptr || !detail->ParseFromString(value)) return "";
  const absl::StatusOr<std::string> json = WriteJson(*detail, /*plain_bytes=*/false);
  return json.ok() ? R"(,"debug":)" + *json : "";
}

}  // namespace

absl::Status WithErrorReason(absl::Status status, const char* reason) {
  internal::v1::ErrorInfo info;
  info.set_reason(reason);
  info.set_domain(std::string(kErrorDomain));
  status.SetPayload("type.googleapis.com/google.rpc.ErrorInfo", absl::Cord(info.SerializeAsString()));
  return status;
}

ConnectStatus::ConnectStatus(const absl::Status& status)
    : code(status.code()), message(status.message()), retry_after(RetryAfterOf(status)) {
  status.ForEachPayload([this](absl::string_view type, const absl::Cord& value) {
    details.emplace_back(std::string(type), std::string(value));
  });
}

int ConnectStatus::HttpStatus() const { return ConnectCodeOf(code).http_status; }

std::string ConnectStatus::Json() const {
  std::vector<std::string> shown;
  for (const auto& [type, value] : details) {
    std::string base64 = absl::Base64Escape(value);
    base64.erase(base64.find_last_not_of('=') + 1);
    const std::string name = type.substr(type.rfind('/') + 1);
    shown.push_back(
        fmt::format(R"({{"type":{},"value":"{}"{}}})", api_json::QuoteLossy(name), base64, DebugMember(name, value)));
  }
  return fmt::format(R"({{"code":"{}","message":{}{}}})", ConnectCodeOf(code).name, api_json::QuoteLossy(message),
                     shown.empty() ? "" : fmt::format(R"(,"details":[{}])", fmt::join(shown, ",")));
}

void AnswerError(Exchange& exchange, const ConnectStatus& error, int http_status) {
  exchange.SetHeader("Content-Type", "application/json");
  if (error.code == absl::StatusCode::kUnauthenticated) {
    // On a 401, browsers discard the password of a proxy with basic authentication, and proxies start a new login.
    if (exchange.request.IsFromDashboard()) http_status = 403;
    exchange.SetHeader("WWW-Authenticate", "Bearer");
  }
  if (error.retry_after) {
    exchange.SetHeader("Retry-After",
                       std::to_string(absl::ToInt64Seconds(absl::Ceil(*error.retry_after, absl::Seconds(1)))));
  }
  exchange.Answer(http_status == 0 ? error.HttpStatus() : http_status, error.Json() + "\n");
}

}  // namespace penstock::broker
