#ifndef PENSTOCK_CLIENT_FILES_LOCAL_H_
#define PENSTOCK_CLIENT_FILES_LOCAL_H_

// The local ends of transfers.

#include <sys/stat.h>

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/files/file.h"

namespace penstock::file_transfer {

// Fails if the source is a path that cannot be read. It does not open the path, which may be a pipe.
absl::Status CheckReadable(const FileSource& source);

// Reads a path, bytes or a reader once, in order. The source must outlive it. FailedPrecondition: a regular file has
// changed meanwhile, or the reader was used before.
class SourceReader {
 public:
  explicit SourceReader(const FileSource& source) : source_(source) {}
  ~SourceReader();
  SourceReader(const SourceReader&) = delete;
  SourceReader& operator=(const SourceReader&) = delete;

  // Call it first.
  absl::Status Open();
  // 0: unknown.
  uint64_t size_hint() const { return size_hint_; }
  // Replaces `data`, with fewer than `size` bytes only at the end. Do not call it again after that.
  absl::Status Read(size_t size, std::string* data);
  // As FileSource::ReadFunction.
  absl::StatusOr<size_t> ReadSome(char* buffer, size_t size);

 private:
  absl::Status CheckUnchanged() const;

  const FileSource& source_;
  int fd_ = -1;
  struct stat opened_ = {};
  uint64_t size_hint_ = 0;
  size_t position_ = 0;  // in bytes()
};

// Writes what `download` passes to its sink into a temporary file, and renames that to `path` if it succeeds. A device
// or a pipe is written directly, and a symbolic link is followed.
absl::Status WriteToPath(const std::string& path, absl::FunctionRef<absl::Status(const FileSink&)> download);

}  // namespace penstock::file_transfer

#endif  // PENSTOCK_CLIENT_FILES_LOCAL_H_
