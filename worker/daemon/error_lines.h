#ifndef PENSTOCK_WORKER_DAEMON_ERROR_LINES_H_
#define PENSTOCK_WORKER_DAEMON_ERROR_LINES_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/time/time.h"
#include "worker/daemon/output_lines.h"
#include "worker/outcome.h"
#include "worker/task_context.h"

namespace penstock {

// A command's standard error, line by line: kept with the task, but for lines that are for the daemon.
//
//   penstock-progress: 40 text            progress, in percent
//   penstock-retry-after: 30s [SCOPE]     should the command fail, its next attempt is not before that
//   penstock-snooze: 30s [SCOPE]          should it end with another exit code than 0, it is run again after that, and
//                                         this was no attempt
//
// SCOPE (queue, type, group, key) is left alone for as long. Of several lines the last counts; one that is wrong is
// kept with the task, and what is wrong with it.
class ErrorLines {
 public:
  struct Wait {
    absl::Duration delay;
    CoolScope cool = CoolScope::kTask;
    bool snooze = false;
  };

  ErrorLines(TaskContext& context, OutputLines::SaveCheckpoint save)
      : context_(context), output_(context, std::move(save)) {}

  void Add(std::string_view text);
  // A last line without its end.
  void Flush();
  // Drops an unfinished line for OutputLines, because the program may have been interrupted in it.
  void DropPartialOutput();

  // These ignore the lines for the daemon, and contain no ANSI sequences.
  // One line that says why the command failed; empty if it wrote nothing.
  std::string cause() const;
  // The last 4 KiB. If the last line equals `message`, it is left out.
  std::string tail(std::string_view message = {}) const;
  const std::optional<Wait>& wait() const { return wait_; }
  const OutputLines& output() const { return output_; }

 private:
  void TakeProgress(std::string_view text);
  void TakeWait(std::string_view text, bool snooze);

  TaskContext& context_;
  OutputLines output_;
  std::string line_;
  std::string tail_;
  size_t logged_ = 0;  // bytes
  std::optional<Wait> wait_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_ERROR_LINES_H_
