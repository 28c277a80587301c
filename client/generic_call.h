#ifndef PENSTOCK_CLIENT_GENERIC_CALL_H_
#define PENSTOCK_CLIENT_GENERIC_CALL_H_

#include <string>

#include "absl/status/statusor.h"
#include "client/grpc_calls.h"

namespace penstock {

// Implements Client::Call.
absl::StatusOr<std::string> GenericCall(GrpcCalls& calls, const std::string& method_name,
                                        const std::string& request_json);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_GENERIC_CALL_H_
