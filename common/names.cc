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
  if (name.size() > size_max) return fmt::format("must be at most {} characters, is {}", size_max, name.size());
  if (std::all_of(name.begin(), name.end(), IsNameCharacter)) return "";
  return fmt::format("may hold A-Z a-z 0-9 . _ : - / only, is '{}'", name);
}

}  // namespace penstock
