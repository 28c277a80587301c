#include "common/ansi.h"

namespace penstock {
namespace {

// The length of the escape sequence that `text` starts with.
size_t EscapeSequenceLength(std::string_view text) {
  size_t length = 1;
  const auto next_is = [&](char low, char high) {
    return length < text.size() && text[length] >= low && text[length] <= high;
  };
  if (next_is(']', '_') || next_is('P', 'P')) {
    // A control string ends with BEL, or with a terminator that is an escape sequence itself.
    const size_t end = text.find_first_of("\a\x1b\n", 2);
    if (end == std::string_view::npos) return text.size();
    return text[end] == '\a' ? end + 1 : end;
  }
  if (next_is('[', '[')) {
    ++length;
    while (next_is('0', '?')) ++length;  // parameters
  }
  while (next_is(' ', '/')) ++length;  // intermediate bytes
  return next_is('0', '~') ? length + 1 : length;
}

}  // namespace

std::string StripAnsi(std::string_view text) {
  std::string plain;
  while (true) {
    const size_t escape = text.find('\x1b');
    plain += text.substr(0, escape);
    if (escape == std::string_view::npos) return plain;
    text.remove_prefix(escape + EscapeSequenceLength(text.substr(escape)));
  }
}

}  // namespace penstock
