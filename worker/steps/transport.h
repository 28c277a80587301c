#ifndef PENSTOCK_WORKER_STEPS_TRANSPORT_H_
#define PENSTOCK_WORKER_STEPS_TRANSPORT_H_

#include <cstddef>
#include <stop_token>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::steps {

// The step RPCs, as an interface that keeps gRPC out of the worker core. Calls block, and retry through outages until a
// stop is requested. Thread-safe.
class Transport {
 public:
  // A held poll is sent once, with this deadline. The broker holds it for at most 10 s.
  static constexpr absl::Duration kHoldTimeout = absl::Seconds(12);

  virtual ~Transport() = default;

  virtual absl::StatusOr<v1::ReadStepsResponse> Send(const v1::ReadStepsRequest& request, std::stop_token stop) = 0;
  virtual absl::StatusOr<v1::ApplyStepResponse> Send(const v1::ApplyStepRequest& request, std::stop_token stop) = 0;
  virtual absl::StatusOr<v1::ReadStepResultsResponse> Send(const v1::ReadStepResultsRequest& request,
                                                           std::stop_token stop) = 0;
  virtual absl::StatusOr<v1::OpenCallbackResponse> Send(const v1::OpenCallbackRequest& request,
                                                        std::stop_token stop) = 0;

  // The broker's limits.message.
  virtual size_t message_bytes_max() const = 0;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_TRANSPORT_H_
