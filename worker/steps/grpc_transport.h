#ifndef PENSTOCK_WORKER_STEPS_GRPC_TRANSPORT_H_
#define PENSTOCK_WORKER_STEPS_GRPC_TRANSPORT_H_

#include <atomic>
#include <memory>
#include <utility>

#include "common/grpc/route.h"
#include "worker/files/transport.h"
#include "worker/output/transport.h"
#include "worker/report_text.h"
#include "worker/steps/transport.h"

namespace penstock::steps {

// Sends steps, output, costs and files over the worker's own connection. Calls fail once the worker has stopped and
// released its route.
class GrpcTransport final : public Transport, public worker_output::Transport, public worker_files::Transport {
 public:
  explicit GrpcTransport(std::weak_ptr<Route> route) : route_(std::move(route)) {}

  absl::StatusOr<v1::ReadStepsResponse> Send(const v1::ReadStepsRequest& request, std::stop_token stop) override;
  absl::StatusOr<v1::ApplyStepResponse> Send(const v1::ApplyStepRequest& request, std::stop_token stop) override;
  absl::StatusOr<v1::ReadStepResultsResponse> Send(const v1::ReadStepResultsRequest& request,
                                                   std::stop_token stop) override;
  absl::StatusOr<v1::OpenCallbackResponse> Send(const v1::OpenCallbackRequest& request, std::stop_token stop) override;
  absl::StatusOr<v1::EmitResponse> Emit(const v1::EmitRequest& request, std::stop_token stop) override;
  absl::StatusOr<v1::ReportCostResponse> ReportCost(const v1::ReportCostRequest& request,
                                                    std::stop_token stop) override;
  absl::StatusOr<v1::UploadFileResponse> UploadFile(const v1::UploadFileRequest& request,
                                                    std::stop_token stop) override;
  absl::StatusOr<v1::ReadFileResponse> ReadFile(const v1::ReadFileRequest& request, std::stop_token stop) override;
  absl::Status AttachFile(const v1::AttachFileRequest& request, std::stop_token stop) override;
  absl::Status AbortUpload(const v1::AbortUploadRequest& request) override;

  size_t message_bytes_max() const override { return message_bytes_max_; }
  void set_message_bytes_max(size_t bytes) { message_bytes_max_ = bytes; }

 private:
  const std::weak_ptr<Route> route_;
  std::atomic<size_t> message_bytes_max_ = ReportLimits().message;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_GRPC_TRANSPORT_H_
