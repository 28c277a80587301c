#ifndef PENSTOCK_BROKER_SQS_MESSAGES_ERRORS_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_ERRORS_H_

// SQS errors as statuses. The error's type is the reason of an ErrorInfo detail, so it survives forwarding.

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::broker::sqs {

enum class ErrorType {
  kAccessDenied,
  kBatchEntryIdsNotDistinct,
  kBatchRequestTooLong,
  kEmptyBatchRequest,
  kInternalFailure,
  kInvalidAddress,
  kInvalidAttributeName,
  kInvalidAttributeValue,
  kInvalidBatchEntryId,
  kInvalidClientTokenId,
  kInvalidMessageContents,
  kInvalidParameterValue,
  kMessageNotInflight,
  kMissingParameter,
  kOverLimit,
  kQueueDoesNotExist,
  kQueueNameExists,
  kReceiptHandleIsInvalid,
  kResourceNotFound,
  kServiceUnavailable,
  kTooManyEntriesInBatchRequest,
  kUnsupportedOperation,
};

struct ErrorCode {
  std::string_view shape;  // for "__type", after "com.amazonaws.sqs#"
  std::string_view code;   // for the Query protocol, x-amzn-query-error and entries of a batch
  int http_status = 400;

  bool sender_fault() const { return http_status < 500; }
};

absl::Status Error(ErrorType type, std::string_view message);
// Classifies any failure, including those of the guard, the router and the core. The message is status.message().
ErrorCode ErrorOf(const absl::Status& status);

absl::Status MissingParameter(std::string_view name);
absl::Status InvalidParameter(std::string_view message);
// "Value VALUE for parameter NAME is invalid. Reason: REASON."
absl::Status InvalidParameter(std::string_view name, std::string_view value, std::string_view reason);
absl::Status CheckRange(std::string_view name, int64_t value, int64_t min, int64_t max);
absl::Status QueueDoesNotExist();

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_ERRORS_H_
