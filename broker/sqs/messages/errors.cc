#include "broker/sqs/messages/errors.h"

#include <iterator>
#include <string>

#include "broker/sqs/messages/text.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"
#include "penstock/internal/v1/error_details.pb.h"

namespace penstock::broker::sqs {
namespace {

constexpr char kErrorInfoUrl[] = "type.googleapis.com/google.rpc.ErrorInfo";

struct ErrorRow {
  ErrorCode code;
  // The audit log skips calls by this code.
  absl::StatusCode status = absl::StatusCode::kInvalidArgument;
};

// In the order of ErrorType.
constexpr ErrorRow kErrors[] = {
    {{"AccessDeniedException", "AccessDenied", 403}, absl::StatusCode::kPermissionDenied},
    {{"BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct"}},
    {{"BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong"}},
    {{"EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest"}},
    {{"InternalFailure", "InternalFailure", 500}, absl::StatusCode::kInternal},
    {{"InvalidAddress", "InvalidAddress", 404}},
    {{"InvalidAttributeName", "InvalidAttributeName"}},
    {{"InvalidAttributeValue", "InvalidAttributeValue"}},
    {{"InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId"}},
    {{"InvalidClientTokenId", "InvalidClientTokenId", 403}, absl::StatusCode::kUnauthenticated},
    {{"InvalidMessageContents", "InvalidMessageContents"}},
    {{"InvalidParameterValueException", "InvalidParameterValue"}},
    {{"MessageNotInflight", "AWS.SimpleQueueService.MessageNotInflight"}},
    {{"MissingRequiredParameterException", "MissingParameter"}},
    {{"OverLimit", "OverLimit", 403}, absl::StatusCode::kResourceExhausted},
    {{"QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue"}, absl::StatusCode::kNotFound},
    {{"QueueNameExists", "QueueAlreadyExists"}, absl::StatusCode::kAlreadyExists},
    {{"ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid"}},
    {{"ResourceNotFoundException", "ResourceNotFoundException", 404}, absl::StatusCode::kNotFound},
    {{"ServiceUnavailable", "ServiceUnavailable", 503}, absl::StatusCode::kUnavailable},
    {{"TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest"}},
    {{"UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation"}, absl::StatusCode::kFailedPrecondition},
};
static_assert(std::size(kErrors) == static_cast<size_t>(ErrorType::kUnsupportedOperation) + 1);

ErrorType ClassifyNativeError(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kOutOfRange:
      return ErrorType::kInvalidParameterValue;
    case absl::StatusCode::kNotFound:
      return ErrorType::kQueueDoesNotExist;
    case absl::StatusCode::kPermissionDenied:
      return ErrorType::kAccessDenied;
    case absl::StatusCode::kUnauthenticated:
      return ErrorType::kInvalidClientTokenId;
    case absl::StatusCode::kFailedPrecondition:
      return ErrorType::kUnsupportedOperation;
    case absl::StatusCode::kResourceExhausted: {
      // SDKs retry a 503, but not OverLimit.
      const std::string limit = LimitOf(status);
      const bool permanent = limit == "limits.pull_leases" || (limit.starts_with("limits.") && !RetryAfterOf(status));
      return permanent ? ErrorType::kOverLimit : ErrorType::kServiceUnavailable;
    }
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kCancelled:
    case absl::StatusCode::kDeadlineExceeded:
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kUnimplemented:  // the leader has not been upgraded yet
      return ErrorType::kServiceUnavailable;
    default:
      return ErrorType::kInternalFailure;
  }
}

}  // namespace

absl::Status Error(ErrorType type, std::string_view message) {
  const ErrorRow& row = kErrors[static_cast<size_t>(type)];
  absl::Status status(row.status, ToAbsl(message));
  penstock::internal::v1::ErrorInfo info;
  info.set_domain(std::string(kErrorDomain));
  info.set_reason(std::string(row.code.shape));
  status.SetPayload(kErrorInfoUrl, absl::Cord(info.SerializeAsString()));
  return status;
}

ErrorCode ErrorOf(const absl::Status& status) {
  penstock::internal::v1::ErrorInfo info;
  if (const auto payload = status.GetPayload(kErrorInfoUrl); payload && info.ParseFromString(std::string(*payload))) {
    for (const ErrorRow& row : kErrors) {
      if (row.code.shape == info.reason()) return row.code;
    }
  }
  return kErrors[static_cast<size_t>(ClassifyNativeError(status))].code;
}

absl::Status MissingParameter(std::string_view name) {
  return Error(ErrorType::kMissingParameter, fmt::format("The request must contain the parameter {}.", name));
}

absl::Status InvalidParameter(std::string_view message) { return Error(ErrorType::kInvalidParameterValue, message); }

absl::Status InvalidParameter(std::string_view name, std::string_view value, std::string_view reason) {
  return InvalidParameter(
      fmt::format("Value {} for parameter {} is invalid. Reason: {}.", Excerpt(value), name, reason));
}

absl::Status CheckRange(std::string_view name, int64_t value, int64_t min, int64_t max) {
  if (value >= min && value <= max) return absl::OkStatus();
  // SQS words these two differently.
  return InvalidParameter(name, std::to_string(value),
                          min == 0 ? fmt::format("Must be >= 0 and <= {}, if provided", max)
                                   : fmt::format("Must be between {} and {}, if provided", min, max));
}

absl::Status QueueDoesNotExist() { return Error(ErrorType::kQueueDoesNotExist, "The specified queue does not exist."); }

}  // namespace penstock::broker::sqs
