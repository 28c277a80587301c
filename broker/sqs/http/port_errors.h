#ifndef PENSTOCK_BROKER_SQS_HTTP_PORT_ERRORS_H_
#define PENSTOCK_BROKER_SQS_HTTP_PORT_ERRORS_H_

// Errors that the port returns before an action runs. They are never forwarded.

#include <string_view>

#include "absl/status/status.h"
#include "broker/sqs/messages/errors.h"

namespace penstock::broker::sqs {

enum class PortErrorType : char {
  kIncompleteSignature,
  kInvalidAction,
  kMalformedQueryString,
  kMethodNotAllowed,
  kMissingAction,
  kMissingAuthenticationToken,
  kSerialization,
  kSignatureDoesNotMatch,
};

absl::Status PortError(PortErrorType type, std::string_view message);
// ErrorOf, extended to these errors.
ErrorCode PortErrorOf(const absl::Status& status);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_PORT_ERRORS_H_
