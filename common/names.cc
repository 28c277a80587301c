#include "common/names.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "fmt/format.h"

namespace penstock {
namespace {

bool IsNameCharacter(unsigned char c) {
  return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == ':' || c == '-' || c == '/';
}

}  // namespace

std::string ProblemOfName(std::string_view name, size_t size_max) {
  if (name.empty()) return "is required";
  if (name.size() > size_max) return fmt::format("must be at most {} characters, got {}", size_max, name.size());
  if (std::all_of(name.begin(), name.end(), IsNameCharacter)) return "";
  return fmt::format("may contain only A-Z a-z 0-9 . _ : - /, got '{}'", name);
}

bool FitsPattern(std::string_view pattern, std::string_view name) {
  // Only the last star has to be tried again with more text: whatever an earlier one might take, it can take, too.
  size_t star = std::string_view::npos;
  size_t taken = 0;
  size_t at = 0;
  for (size_t i = 0; i < name.size();) {
    if (at < pattern.size() && pattern[at] == '*') {
      star = at++;
      taken = i;
      if (at == pattern.size()) return true;
    } else if (at < pattern.size() && pattern[at] == name[i]) {
      ++at;
      ++i;
    } else if (star != std::string_view::npos) {
      at = star + 1;
      i = ++taken;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*', at) == std::string_view::npos;
}

}  // namespace penstock
