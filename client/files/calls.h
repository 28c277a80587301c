#ifndef PENSTOCK_CLIENT_FILES_CALLS_H_
#define PENSTOCK_CLIENT_FILES_CALLS_H_

#include <string>

#include "client/files/transfer.h"
#include "client/grpc_calls.h"

namespace penstock::file_transfer {

// The file methods of a client that talks to a broker. Thread-safe.
class Calls final : private Transport {
 public:
  explicit Calls(GrpcCalls& calls) : calls_(calls) {}

  absl::StatusOr<File> UploadFile(const std::string& queue, const std::string& name, const FileSource& source,
                                  absl::Duration keep_for);
  absl::Status AbortUpload(const std::string& queue, const File& file);
  absl::Status DownloadFile(const TaskRef& task, const std::string& name, const FileSink& sink, FileOptions options);
  absl::StatusOr<std::string> FileLink(const TaskRef& task, const std::string& name, absl::Duration lifetime,
                                       FileOptions options);

 private:
  absl::StatusOr<v1::UploadFileResponse> Upload(const v1::UploadFileRequest& request) override;
  absl::StatusOr<v1::ReadFileResponse> Read(const v1::ReadFileRequest& request) override;
  absl::Status Abort(const v1::AbortUploadRequest& request) override;

  GrpcCalls& calls_;
};

}  // namespace penstock::file_transfer

#endif  // PENSTOCK_CLIENT_FILES_CALLS_H_
