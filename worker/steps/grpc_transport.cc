#include "worker/steps/grpc_transport.h"

#include <algorithm>
#include <optional>
#include <type_traits>

#include "client/call_status.h"
#include "client/files/spec.h"
#include "common/grpc/grpc_time.h"
#include "common/mutex.h"
#include "common/random.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "penstock/v1/file_service.grpc.pb.h"
#include "penstock/v1/output_service.grpc.pb.h"
#include "penstock/v1/throttle_service.grpc.pb.h"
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

template <class Service, class Request, class Response>
absl::StatusOr<Response> CallWithRetries(const std::shared_ptr<Route>& route,
                                         grpc::Status (Service::*method)(grpc::ClientContext*, const Request&,
                                                                         Response*),
                                         const Request& request, const std::stop_token& stop, bool held = false) {
  constexpr bool kIsStep = std::is_same_v<Service, Stub>;
  if (route == nullptr) return absl::CancelledError("the worker has stopped");
  for (absl::Duration backoff = kBackoffMin;; backoff = std::min(2 * backoff, kBackoffMax)) {
    const bool last = stop.stop_requested();
    const Route::Attempt attempt = route->Current();
    MonitoredContext context(attempt->monitor());
    context.set_deadline(GrpcDeadline(last ? kLastCallTimeout : held ? Transport::kHoldTimeout : kCallTimeout));
    const std::stop_callback cancel(last ? std::stop_token() : stop, [&] { context.TryCancel(); });
    Response response;
    const absl::Status status = CallStatus((attempt->stub<Service>().*method)(&context, request, &response));
    if (status.ok()) return response;
    if (const std::optional<size_t> limit = MessageMaxIn(status)) {
      if (!kIsStep) return status;
      return absl::InvalidArgumentError(
          fmt::format("the step needs {} bytes, but the broker's limits.message is {}; attach large data with "
                      "context.Attach and pass the File",
                      request.ByteSizeLong(), *limit));
    }
    if (std::is_same_v<Service, v1::FileService::Stub> && file_transfer::IsOutOfStorage(status)) return status;
    const bool unreachable = absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
    const std::optional<absl::Duration> retry_after = RetryAfterOf(status);
    const bool busy = retry_after || (!kIsStep && absl::IsResourceExhausted(status));
    if (last || held || (!unreachable && !busy)) return status;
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
  return CallWithRetries(route_.lock(), &Stub::ApplyStep, request, stop, request.poll().hold());
}

absl::StatusOr<v1::ReadStepResultsResponse> GrpcTransport::Send(const v1::ReadStepResultsRequest& request,
                                                                std::stop_token stop) {
  return CallWithRetries(route_.lock(), &Stub::ReadStepResults, request, stop);
}

absl::StatusOr<v1::OpenCallbackResponse> GrpcTransport::Send(const v1::OpenCallbackRequest& request,
                                                             std::stop_token stop) {
  return CallWithRetries(route_.lock(), &Stub::OpenCallback, request, stop);
}

absl::StatusOr<v1::EmitResponse> GrpcTransport::Emit(const v1::EmitRequest& request, std::stop_token stop) {
  auto response = CallWithRetries(route_.lock(), &v1::OutputService::Stub::Emit, request, stop);
  const std::optional<size_t> limit = MessageMaxIn(response.status());
  if (!limit) return response;
  if (*limit >= request.ByteSizeLong()) return absl::InternalError(response.status().message());
  set_message_bytes_max(*limit);
  return response;
}

absl::StatusOr<v1::ReportCostResponse> GrpcTransport::ReportCost(const v1::ReportCostRequest& request,
                                                                 std::stop_token stop) {
  return CallWithRetries(route_.lock(), &v1::ThrottleService::Stub::ReportCost, request, stop);
}

absl::StatusOr<v1::UploadFileResponse> GrpcTransport::UploadFile(const v1::UploadFileRequest& request,
                                                                 std::stop_token stop) {
  return CallWithRetries(route_.lock(), &v1::FileService::Stub::UploadFile, request, stop);
}

absl::StatusOr<v1::ReadFileResponse> GrpcTransport::ReadFile(const v1::ReadFileRequest& request, std::stop_token stop) {
  return CallWithRetries(route_.lock(), &v1::FileService::Stub::ReadFile, request, stop);
}

absl::Status GrpcTransport::AttachFile(const v1::AttachFileRequest& request, std::stop_token stop) {
  return CallWithRetries(route_.lock(), &v1::FileService::Stub::AttachFile, request, stop).status();
}

absl::Status GrpcTransport::AbortUpload(const v1::AbortUploadRequest& request) {
  std::stop_source stopped;  // makes the first call the last
  stopped.request_stop();
  return CallWithRetries(route_.lock(), &v1::FileService::Stub::AbortUpload, request, stopped.get_token()).status();
}

}  // namespace penstock::steps
