#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_FILES_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_FILES_H_

// The files that a report is made of and written to. The code of an error says what to do about it: Unavailable when
// the same call may succeed later (disk full, I/O error, too many open files), FailedPrecondition when it cannot (no
// such file, no permission, not a regular file).

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace penstock::report {

// An error of the operating system: "<doing> <path>: <reason>", with the code as above.
absl::Status FileError(std::string_view doing, std::string_view path, int error_number);

// A file descriptor that is closed with its owner; negative: none.
class Descriptor {
 public:
  explicit Descriptor(int number) : number_(number) {}
  Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
  ~Descriptor();
  int number() const { return number_; }

 private:
  int number_;
};

// A regular file, read from its beginning. Used by one thread.
class InputFile {
 public:
  static absl::StatusOr<InputFile> Open(const std::string& path);

  // Its size when it was opened.
  uint64_t size_bytes() const { return size_bytes_; }
  // The next piece, as long as the buffer at most; empty at the end.
  absl::StatusOr<std::string_view> Read(char* buffer, size_t buffer_size);

 private:
  InputFile(std::string path, Descriptor file, uint64_t size_bytes)
      : path_(std::move(path)), file_(std::move(file)), size_bytes_(size_bytes) {}

  std::string path_;
  Descriptor file_;
  uint64_t size_bytes_;
};

absl::Status WriteNewFile(const std::string& path, std::string_view content);

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_FILES_H_
