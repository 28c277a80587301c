#ifndef PENSTOCK_CLIENT_CLI_PAYLOAD_READER_H_
#define PENSTOCK_CLIENT_CLI_PAYLOAD_READER_H_

// Reads the payloads of `enqueue --stdin-lines`.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/input.h"

namespace penstock::cli {

// The non-empty lines of an input.
class PayloadReader {
 public:
  // `json`: each line must be a JSON value.
  PayloadReader(int fd, bool json);

  // The result is valid until the next call, and nullopt at the end. An error ends the input.
  absl::StatusOr<std::optional<std::string_view>> Next();
  // The line that Next has returned or failed to read.
  uint64_t line() const { return line_; }
  // The offset of that line's end.
  uint64_t bytes() const { return lines_.bytes(); }

 private:
  LineReader lines_;
  const bool json_;
  uint64_t line_ = 0;
};

struct PayloadLine {
  std::string payload;
  uint64_t number = 0;
  uint64_t end_offset = 0;
};

// Runs a PayloadReader on its own thread, so that an idle pipe delays neither earlier lines nor an interrupt.
class ReadAhead {
 public:
  struct End {
    absl::Status status;  // OK at the end of the input
    uint64_t line = 0;    // the first that was not read
  };

  // Reads up to `max_lines` or `max_bytes` ahead of Take.
  ReadAhead(int fd, bool json, size_t max_lines, size_t max_bytes);
  ~ReadAhead();
  ReadAhead(const ReadAhead&) = delete;
  ReadAhead& operator=(const ReadAhead&) = delete;

  // Appends the lines that have been read, and waits up to `timeout` if there are none. Returns the end once no line
  // will follow.
  std::optional<End> Take(absl::Duration timeout, std::deque<PayloadLine>* lines);

 private:
  struct Shared;

  const std::shared_ptr<Shared> shared_;
  std::thread thread_;
};

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_PAYLOAD_READER_H_
