#include "client/cli/yaml_output.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// True if no YAML parser reads the unquoted text as a number, date, Boolean or null.
bool IsPlainYaml(const std::string& text) {
  static constexpr std::string_view kWords[] = {"true", "false", "yes", "no", "on", "off", "null", "y", "n"};
  if (text.empty() || !absl::ascii_isalpha(static_cast<unsigned char>(text[0]))) return false;
  const std::string lower = absl::AsciiStrToLower(text);
  if (std::find(std::begin(kWords), std::end(kWords), lower) != std::end(kWords)) return false;
  return std::all_of(text.begin(), text.end(), [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '_' || c == '-' || c == '.' || c == '/';
  });
}

using YamlEscapes = std::vector<std::pair<std::string, std::string>>;

// Characters that JSON allows in a string, but that YAML forbids or treats as line breaks.
YamlEscapes MakeYamlEscapes() {
  YamlEscapes escapes = {{"\x7f", "\\x7f"},     {"\u2028", "\\u2028"}, {"\u2029", "\\u2029"},
                         {"\ufeff", "\\ufeff"}, {"\ufffe", "\\ufffe"}, {"\uffff", "\\uffff"}};
  for (int control = 0x80; control <= 0x9f; ++control) {
    escapes.emplace_back(std::string{'\xc2', static_cast<char>(control)}, fmt::format("\\u{:04x}", control));
  }
  return escapes;
}

std::string YamlScalar(const nlohmann::ordered_json& value) {
  if (value.is_string() && IsPlainYaml(value.get_ref<const std::string&>())) return value.get<std::string>();
  std::string text = value.dump(-1, ' ', /*ensure_ascii=*/false, nlohmann::ordered_json::error_handler_t::replace);
  static const auto* const escapes = new YamlEscapes(MakeYamlEscapes());
  if (value.is_string()) return absl::StrReplaceAll(text, *escapes);
  // YAML 1.1 reads 1e-05 as a string because it has no decimal point.
  const size_t exponent = value.is_number_float() ? text.find('e') : std::string::npos;
  if (exponent != std::string::npos && text.find('.') == std::string::npos) text.insert(exponent, ".0");
  return text;
}

bool IsYamlBlock(const nlohmann::ordered_json& value) { return value.is_structured() && !value.empty(); }

}  // namespace

std::string ToYaml(const nlohmann::ordered_json& value, size_t indent) {
  constexpr size_t kImplicitKeyLimit = 1024;  // from the YAML specification
  if (!IsYamlBlock(value)) return YamlScalar(value);
  const std::string newline = "\n" + std::string(indent, ' ');
  std::string text;
  for (const auto& item : value.items()) {
    if (!text.empty()) text += newline;
    if (value.is_array()) {
      text += "- ";
    } else {
      const std::string key = YamlScalar(item.key());
      text += key.size() < kImplicitKeyLimit ? key : fmt::format("? {}{}", key, newline);
      text += IsYamlBlock(item.value()) ? fmt::format(":{}  ", newline) : ": ";
    }
    text += ToYaml(item.value(), indent + 2);
  }
  return text;
}

}  // namespace penstock::cli
