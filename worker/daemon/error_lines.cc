#include "worker/daemon/error_lines.h"

#include <algorithm>
#include <charconv>
#include <iterator>

#include "common/ansi.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"
#include "worker/daemon/failure_cause.h"

namespace penstock {
namespace {

constexpr size_t kTailBytes = 4 << 10;
// Most runtimes print the cause above the stack frames, of which there can be thousands.
constexpr size_t kTraceBytes = 512 << 10;
constexpr size_t kLineBytes = 4 << 10;
// The rest of a longer line is searched for items in pieces, which overlap by more than an item's prefix.
constexpr size_t kOverlapBytes = 32;
// The most that a broker can be set to keep of a task's log (limits.log_bytes_per_task). Of a program that writes
// without end the runtime need not hear more.
constexpr size_t kLogBytesMax = 16 << 20;

// Takes `prefix` and the spaces behind it off `text`.
bool TakePrefix(std::string_view prefix, std::string_view* text) {
  if (!text->starts_with(prefix)) return false;
  text->remove_prefix(prefix.size());
  while (text->starts_with(' ')) text->remove_prefix(1);
  return true;
}

std::string LastBytes(std::string_view text) {
  return std::string(text.substr(text.size() - std::min(text.size(), kTailBytes)));
}

constexpr std::string_view kScopes[] = {"", "queue", "type", "group", "key"};  // in the order of CoolScope

}  // namespace

void ErrorLines::Add(std::string_view text) {
  for (char c : text) {
    if (c == '\n') {
      Flush();
      continue;
    }
    if (line_.size() == 2 * kLineBytes && !OutputLines::Matches(line_)) {
      output_.CheckPlainLine(line_);
      line_.erase(kLineBytes, kLineBytes - kOverlapBytes);
    }
    if (line_.size() < OutputLines::kLineBytesMax) line_.push_back(c);
  }
}

void ErrorLines::DropPartialOutput() {
  if (OutputLines::Matches(line_)) line_.clear();
}

void ErrorLines::Flush() {
  if (line_.empty()) return;
  const bool is_output = OutputLines::Matches(line_);
  if (!is_output) {
    output_.CheckPlainLine(line_);
    line_.resize(std::min(line_.size(), kLineBytes));
  }
  std::string_view rest = line_;
  if (TakePrefix("penstock-progress:", &rest)) {
    TakeProgress(rest);
  } else if (TakePrefix("penstock-retry-after:", &rest)) {
    TakeWait(rest, false);
  } else if (TakePrefix("penstock-snooze:", &rest)) {
    TakeWait(rest, true);
  } else if (is_output) {
    output_.Take(line_);
  } else {
    tail_ += StripAnsi(line_) + '\n';
    if (tail_.size() > 2 * kTraceBytes) tail_.erase(0, tail_.size() - kTraceBytes);
    if (logged_ <= kLogBytesMax) context_.Log(line_);
    logged_ += line_.size();
  }
  line_.clear();
}

std::string ErrorLines::cause() const { return FindFailureCause(tail_); }

std::string ErrorLines::tail(std::string_view message) const {
  if (tail_.size() < 2) return "";
  const std::string_view text = tail_;
  const size_t last_line = text.rfind('\n', text.size() - 2) + 1;
  const bool repeats = text.substr(last_line, text.size() - 1 - last_line) == message;
  return LastBytes(repeats ? text.substr(0, last_line) : text);
}

void ErrorLines::TakeProgress(std::string_view text) {
  double percent = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), percent);
  if (error != std::errc()) return;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  while (text.starts_with(' ') || text.starts_with('%')) text.remove_prefix(1);
  context_.Progress(percent, StripAnsi(text));
}

void ErrorLines::TakeWait(std::string_view text, bool snooze) {
  while (text.ends_with(' ') || text.ends_with('\r')) text.remove_suffix(1);
  // "5 min" is a time alone.
  const size_t space = ParseDuration(text).ok() ? std::string_view::npos : text.rfind(' ');
  const std::string_view word = space == std::string_view::npos ? std::string_view() : text.substr(space + 1);
  const absl::StatusOr<absl::Duration> delay = ParseDuration(text.substr(0, space));
  const std::string_view* const scope = std::find(std::begin(kScopes), std::end(kScopes), word);
  if (!delay.ok() || scope == std::end(kScopes)) {
    context_.Log(line_);
    context_.Log(fmt::format("the line above was ignored: {}",
                             delay.ok() ? fmt::format("invalid scope '{}'; expected queue, type, group or key", word)
                                        : ToStd(delay.status().message())));
    return;
  }
  wait_ = {*delay, static_cast<CoolScope>(scope - kScopes), snooze};
}

}  // namespace penstock
