#ifndef PENSTOCK_WORKER_OUTPUT_TRANSPORT_H_
#define PENSTOCK_WORKER_OUTPUT_TRANSPORT_H_

#include <cstddef>
#include <stop_token>

#include "absl/status/statusor.h"
#include "penstock/v1/output_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::worker_output {

// Keeps gRPC out of the worker core. Calls block, and retry through outages until a stop is requested. Thread-safe.
class Transport {
 public:
  virtual ~Transport() = default;

  // ResourceExhausted: the request exceeds message_bytes_max, which has shrunk.
  virtual absl::StatusOr<v1::EmitResponse> Emit(const v1::EmitRequest& request, std::stop_token stop) = 0;
  virtual absl::StatusOr<v1::ReportCostResponse> ReportCost(const v1::ReportCostRequest& request,
                                                            std::stop_token stop) = 0;

  // The broker's limits.message.
  virtual size_t message_bytes_max() const = 0;
};

}  // namespace penstock::worker_output

#endif  // PENSTOCK_WORKER_OUTPUT_TRANSPORT_H_
