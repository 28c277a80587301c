#ifndef PENSTOCK_CLIENT_CALL_STATUS_H_
#define PENSTOCK_CLIENT_CALL_STATUS_H_

#include <string>

#include "absl/status/status.h"
#include "common/grpc/status_grpc.h"

namespace penstock {

// The status of a call that we did not cancel. Two that gRPC's server gives by itself mean a broker that is away for
// the moment: one that stops cancels what it has no time to answer, and, before its clients know that it stops, each
// new call; and where its connections have nearly used up their memory, it resets calls before it has looked at them
// (HTTP/2's ENHANCE_YOUR_CALM).
inline absl::Status CallStatus(const grpc::Status& status) {
  if (status.error_code() == grpc::StatusCode::CANCELLED) {
    return absl::UnavailableError("the broker cancelled the call, as one that stops does: " + status.error_message());
  }
  if (status.error_code() == grpc::StatusCode::RESOURCE_EXHAUSTED &&
      status.error_message().find("RST_STREAM with error code 11") != std::string::npos) {
    return absl::UnavailableError("the broker has no memory for the call just now: " + status.error_message());
  }
  // An HTTP/2 proxy resets or truncates the stream when its broker dies.
  if ((status.error_code() == grpc::StatusCode::INTERNAL &&
       status.error_message().starts_with("Received RST_STREAM")) ||
      (status.error_code() == grpc::StatusCode::UNKNOWN && status.error_message() == "Stream removed")) {
    return absl::UnavailableError("the call was interrupted: " + status.error_message());
  }
  return FromGrpc(status);
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_CALL_STATUS_H_
