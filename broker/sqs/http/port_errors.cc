#include "broker/sqs/http/port_errors.h"

#include <string>

#include "absl/strings/cord.h"
#include "common/text.h"

namespace penstock::broker::sqs {
namespace {

constexpr char kPortErrorPayload[] = "penstock.dev/sqs.PortError";
// In the order of PortErrorType.
constexpr ErrorCode kPortErrors[] = {
    {"IncompleteSignatureException", "IncompleteSignature", 403},
    {"UnknownOperationException", "InvalidAction", 400},
    {"MalformedQueryString", "MalformedQueryString", 404},
    {"MethodNotAllowed", "MethodNotAllowed", 405},
    {"MissingAction", "MissingAction", 400},
    {"MissingAuthenticationTokenException", "MissingAuthenticationToken", 403},
    {"SerializationException", "MalformedInput", 400},
    {"InvalidSignatureException", "SignatureDoesNotMatch", 403},
};

}  // namespace

absl::Status PortError(PortErrorType type, std::string_view message) {
  const bool unauthenticated = kPortErrors[static_cast<size_t>(type)].http_status == 403;
  absl::Status status(unauthenticated ? absl::StatusCode::kUnauthenticated : absl::StatusCode::kInvalidArgument,
                      ToAbsl(message));
  status.SetPayload(kPortErrorPayload, absl::Cord(std::string(1, static_cast<char>(type))));
  return status;
}

ErrorCode PortErrorOf(const absl::Status& status) {
  const auto payload = status.GetPayload(kPortErrorPayload);
  return payload ? kPortErrors[static_cast<size_t>((*payload)[0])] : ErrorOf(status);
}

}  // namespace penstock::broker::sqs
