#ifndef PENSTOCK_CLIENT_CALL_STATUS_H_
#define PENSTOCK_CLIENT_CALL_STATUS_H_

#include <cstdio>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/route.h"
#include "common/grpc/status_grpc.h"

namespace penstock {

// The status of a call that we did not cancel. Two that gRPC's server gives by itself mean a broker that is away for
// the moment: one that stops cancels what it has no time to answer, and, before its clients know that it stops, each
// new call; and where its connections have nearly used up their memory, it resets calls before it has looked at them
// (HTTP/2's ENHANCE_YOUR_CALM).
inline absl::Status CallStatus(const grpc::Status& status) {
  if (status.error_code() == grpc::StatusCode::CANCELLED) {
    return absl::UnavailableError("the broker cancelled the call and may be shutting down: " + status.error_message());
  }
  if (status.error_code() == grpc::StatusCode::RESOURCE_EXHAUSTED &&
      status.error_message().find("RST_STREAM with error code 11") != std::string::npos) {
    return absl::UnavailableError("the broker is temporarily out of memory for requests: " + status.error_message());
  }
  // An HTTP/2 proxy resets or truncates the stream when its broker dies.
  const std::string message = status.error_message();
  if (message.starts_with("Received RST_STREAM") || message == "No message returned for unary request" ||
      (status.error_code() == grpc::StatusCode::UNKNOWN &&
       (message.empty() || message == "Stream removed" || message == "No status received"))) {
    return absl::UnavailableError("the call was interrupted: " + message);
  }
  return FromGrpc(status);
}

// Way::CheckProtocol, unless that is done. `deadline` is by ElapsedNow. After an error, the request is not sent.
inline absl::Status CheckProtocolOnce(Way& way, absl::Duration deadline, bool wait_for_ready = false) {
  if (way.protocol_checked()) return absl::OkStatus();
  MonitoredContext context(way.monitor());
  context.set_deadline(GrpcDeadline(deadline - ElapsedNow()));
  context.set_wait_for_ready(wait_for_ready);
  return CallStatus(way.CheckProtocol(&context));
}

// The largest message that the broker takes, if the status says that one was larger:
// "Received message larger than max (5242932 vs. 4194304)".
inline std::optional<size_t> MessageMaxIn(const absl::Status& status) {
  const std::string message(status.message());
  const size_t at = message.find("larger than max (");
  unsigned long long size = 0;
  unsigned long long max = 0;
  if (at == std::string::npos ||
      std::sscanf(message.c_str() + at, "larger than max (%llu vs. %llu)", &size, &max) != 2) {
    return std::nullopt;
  }
  return max;
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_CALL_STATUS_H_
