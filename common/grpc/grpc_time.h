#ifndef PENSTOCK_COMMON_GRPC_GRPC_TIME_H_
#define PENSTOCK_COMMON_GRPC_GRPC_TIME_H_

#include "absl/time/time.h"
#include "grpc/support/time.h"

namespace penstock {

// Spans as gRPC takes and tells them: deadlines of calls, alarms, waits for a channel, a server's end. They are on the
// clock by which gRPC counts, which nobody can set. A time_point of the system's clock would be converted by what that
// clock says at the moment, and ServerContext::deadline() converts back.

// So much time from now. InfiniteDuration: never.
gpr_timespec GrpcDeadline(absl::Duration time);

// What is left until a deadline that gRPC tells (ServerContext::raw_deadline). InfiniteDuration: there is none.
absl::Duration TimeUntil(gpr_timespec deadline);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_GRPC_TIME_H_
