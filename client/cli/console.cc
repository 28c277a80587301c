#include "client/cli/console.h"

#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <iostream>

#include "absl/strings/numbers.h"
#include "client/cli/table.h"

namespace penstock::cli {

Console ProcessConsole() {
  // Where standard input is closed, its number is soon a library's event descriptor, which has no type of file.
  struct stat input {};
  const bool has_input = fstat(STDIN_FILENO, &input) == 0 && (input.st_mode & S_IFMT) != 0;
  Console console{has_input ? STDIN_FILENO : -1, std::cout, std::cerr};
  console.in_is_terminal = isatty(STDIN_FILENO) == 1;
  console.out_is_terminal = isatty(STDOUT_FILENO) == 1;
  console.err_is_terminal = isatty(STDERR_FILENO) == 1;
  if (has_input && S_ISREG(input.st_mode)) console.in_bytes = static_cast<uint64_t>(input.st_size);
  return console;
}

int ColumnsOf(const Console& console) {
  if (!console.out_is_terminal) return 0;
  if (console.columns > 0) return console.columns;
  // Set by people who want another width than the terminal says.
  int columns = 0;
  const char* variable = std::getenv("COLUMNS");
  if (variable != nullptr && absl::SimpleAtoi(variable, &columns) && columns > 0) return columns;
  winsize size{};
  return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
}

bool ProgressLine::IsDue() const {
  return console_.err_is_terminal && console_.clock->Read().elapsed - drawn_ >= pause_;
}

void ProgressLine::Draw(std::string_view text) {
  if (!console_.err_is_terminal) return;
  drawn_ = console_.clock->Read().elapsed;
  // A line that is broken could not be drawn over.
  console_.err << "\r\x1b[K" << CutLines(text, ColumnsOf(console_)) << std::flush;
}

void ProgressLine::Clear() {
  if (drawn_ != kNever) console_.err << "\r\x1b[K" << std::flush;
  drawn_ = kNever;
}

}  // namespace penstock::cli
