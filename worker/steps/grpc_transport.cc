#include "worker/steps/grpc_transport.h"

#include <algorithm>
#include <optional>

#include "client/call_status.h"
#include "common/grpc/grpc_time.h"
#include "common/mutex.h"
#include "common/random.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "penstock/v1/workflow_service.grpc.pb.h"

namespace penstock::steps {
namespace {

using Stub = v1::WorkflowService::Stub;

constexpr absl::Duration kCallTimeout = absl::Seconds(30);
// A cancelled run gets one last call, so that a shutdown does not discard the result of a finished step.
constexpr absl::Duration kLastCallTimeout = absl::Milliseconds(500);
constexpr absl::Duration kBackoffMin = absl::Milliseconds(50);
constexpr absl::Duration kBackoffMax = absl::Seconds(2);

void SleepUnlessStopped(absl::Duration duration, const std::stop_token& stop) {
  Mutex mu;
  CondVar stopped;
  const std::stop_callback wake(stop, [&] {
    MutexLock lock(mu);
    stopped.Signal();
  });
  MutexLock lock(mu);
  if (!stop.stop_requested()) stopped.WaitFor(mu, duration);
}

template <class Request, class Response>
absl::StatusOr<Response> CallWithRetries(const std::shared_ptr<Route>& route,
                                         grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                                         const Request& request, const std::stop_token& stop) {
  if (route == nullptr) return absl::CancelledError("the worker has stopped");
  for (absl::Duration backoff = kBackoffMin;; backoff = std::min(2 * backoff, kBackoffMax)) {
    const bool last = stop.stop_requested();
    const Route::Attempt attempt = route->Current();
    MonitoredContext context(attempt->monitor());
    context.set_deadline(GrpcDeadline(last ? kLastCallTimeout : kCallTimeout));
    const std::stop_callback cancel(last ? std::stop_token() : stop, [&] { context.TryCancel(); });
    Response response;
    const absl::Status status = CallStatus((attempt->stub<Stub>().*method)(&context, request, &response));
    if (status.ok()) return response;
    if (const std::optional<size_t> limit = MessageMaxIn(status)) {
      return absl::InvalidArgumentError(
          fmt::format("the step needs {} bytes, but the broker's limits.message is {}; store large data elsewhere and "
                      "pass a reference",
                      request.ByteSizeLong(), *limit));
    }
    const bool unreachable = absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
    const std::optional<absl::Duration> retry_after = RetryAfterOf(status);
    if (last || (!unreachable && !retry_after)) return status;
    absl::Duration pause = retry_after.value_or(absl::ZeroDuration()) + backoff * RandomFraction();
    if (unreachable && !stop.stop_requested()) pause = std::min(pause, route->OnFailure(attempt, status).pause_max);
    SleepUnlessStopped(pause, stop);
  }
}

}  // namespace

absl::StatusOr<v1::ReadStepsResponse> GrpcTransport::Send(const v1::ReadStepsRequest& request, std::stop_token stop) {
  return CallWithRetries(route_.lock(), &Stub::ReadSteps, request, stop);
}

absl::StatusOr<v1::ApplyStepResponse> GrpcTransport::Send(const v1::ApplyStepRequest& request, std::stop_token stop) {
  return CallWithRetries(route_.lock(), &Stub::ApplyStep, request, stop);
}

absl::StatusOr<v1::ReadStepResultsResponse> GrpcTransport::Send(const v1::ReadStepResultsRequest& request,
                                                                std::stop_token stop) {
  return CallWithRetries(route_.lock(), &Stub::ReadStepResults, request, stop);
}

absl::StatusOr<v1::OpenCallbackResponse> GrpcTransport::Send(const v1::OpenCallbackRequest& request,
                                                             std::stop_token stop) {
  return CallWithRetries(route_.lock(), &Stub::OpenCallback, request, stop);
}

}  // namespace penstock::steps
