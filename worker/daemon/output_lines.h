#ifndef PENSTOCK_WORKER_DAEMON_OUTPUT_LINES_H_
#define PENSTOCK_WORKER_DAEMON_OUTPUT_LINES_H_

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "worker/task_context.h"

namespace penstock {

// The lines of a program's standard error that write to its task's output stream or report a cost:
//
//   penstock-emit: JSON
//   penstock-emit-line: TEXT
//   penstock-checkpoint: TEXT
//   penstock-cost: UNIT=AMOUNT
class OutputLines {
 public:
  // A line of this length is an error, so the caller may cut longer ones.
  static constexpr size_t kLineBytesMax = (16 << 20) + 64;

  using SaveCheckpoint = std::function<absl::Status(std::string_view checkpoint)>;

  OutputLines(TaskContext& context, SaveCheckpoint save) : context_(context), save_(std::move(save)) {}

  static bool Matches(std::string_view line);
  // Takes any other line. It is an error if an item follows other text, such as a progress bar. Shell traces and quoted
  // source code do not count.
  void CheckPlainLine(std::string_view line);
  // Waits while the output buffer is full, and so does the program once its pipe is full.
  void Take(std::string_view line);

  // The first error. The program cannot receive it, so it ends the attempt.
  const absl::Status& error() const { return error_; }
  bool has_emitted() const { return has_emitted_; }

 private:
  absl::Status Write(std::string_view prefix, std::string_view text);
  absl::Status ReportCost(std::string_view text);

  TaskContext& context_;
  const SaveCheckpoint save_;
  absl::Status error_;
  bool has_emitted_ = false;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_OUTPUT_LINES_H_
