#ifndef PENSTOCK_WORKER_FILES_TRANSPORT_H_
#define PENSTOCK_WORKER_FILES_TRANSPORT_H_

#include <stop_token>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "penstock/v1/file_service.pb.h"

namespace penstock::worker_files {

// Keeps gRPC out of the worker core. Calls block, and retry through outages until a stop is requested. Thread-safe.
class Transport {
 public:
  virtual ~Transport() = default;

  virtual absl::StatusOr<v1::UploadFileResponse> UploadFile(const v1::UploadFileRequest& request,
                                                            std::stop_token stop) = 0;
  virtual absl::StatusOr<v1::ReadFileResponse> ReadFile(const v1::ReadFileRequest& request, std::stop_token stop) = 0;
  virtual absl::Status AttachFile(const v1::AttachFileRequest& request, std::stop_token stop) = 0;
  // Makes one brief attempt.
  virtual absl::Status AbortUpload(const v1::AbortUploadRequest& request) = 0;
};

}  // namespace penstock::worker_files

#endif  // PENSTOCK_WORKER_FILES_TRANSPORT_H_
