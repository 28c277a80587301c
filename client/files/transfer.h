#ifndef PENSTOCK_CLIENT_FILES_TRANSFER_H_
#define PENSTOCK_CLIENT_FILES_TRANSFER_H_

// Uploads and downloads files in parts, for clients and handlers. Memory use does not depend on a file's size.

#include <cstddef>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/files/file.h"
#include "penstock/v1/file_service.pb.h"

namespace penstock::file_transfer {

// A smaller file is uploaded in one request.
inline constexpr size_t kFirstPartBytes = 64 << 10;

// The RPCs of a transfer. Calls block, and retry through outages. Thread-safe.
class Transport {
 public:
  virtual ~Transport() = default;

  virtual absl::StatusOr<v1::UploadFileResponse> Upload(const v1::UploadFileRequest& request) = 0;
  virtual absl::StatusOr<v1::ReadFileResponse> Read(const v1::ReadFileRequest& request) = 0;
  // Makes one brief attempt.
  virtual absl::Status Abort(const v1::AbortUploadRequest& request) = 0;
  // An error ends the transfer before its next part.
  virtual absl::Status CheckCancelled() { return absl::OkStatus(); }
};

// `header` has the fields that all requests share, except for the content type. A failed upload is aborted. A source
// that is a File is only renamed.
absl::StatusOr<File> Upload(Transport& transport, v1::UploadFileRequest header, const FileSource& source);

// `request` selects the file. DataLoss: its content does not match its size or checksum.
absl::Status Download(Transport& transport, v1::ReadFileRequest request, const FileSink& sink);

}  // namespace penstock::file_transfer

#endif  // PENSTOCK_CLIENT_FILES_TRANSFER_H_
