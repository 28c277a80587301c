#include "common/log_message.h"

#include <iterator>

namespace penstock {
namespace {

// The last word of `text`, if that is a valid field name.
std::string_view TrailingFieldName(std::string_view text) {
  size_t begin = text.size();
  for (; begin > 0 && text[begin - 1] != ' '; --begin) {
    const char c = text[begin - 1];
    if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '_') return {};
  }
  return text.substr(begin);
}

bool EndsFieldValue(char c, bool quoted) { return quoted ? c == '"' : c == ' ' || c == ';' || c == ',' || c == ':'; }

bool IsSequentialPlaceholder(std::string_view placeholder) {
  return placeholder == "{}" || (placeholder.starts_with("{:") && placeholder.rfind('{') == 0);
}

}  // namespace

LogMessage VFormatLogMessage(fmt::string_view format, fmt::format_args args) {
  const std::string_view pattern(format.data(), format.size());
  LogMessage message;
  fmt::memory_buffer text;
  int next_arg = 0;
  // The field whose value is being formatted.
  std::string_view name;
  size_t value_begin = 0;
  bool quoted = false;
  const auto end_field = [&] {
    message.fields.push_back({name, std::string(text.data() + value_begin, text.size() - value_begin)});
    name = {};
  };

  for (size_t i = 0; i < pattern.size(); ++i) {
    const char c = pattern[i];
    const char next = i + 1 < pattern.size() ? pattern[i + 1] : '\0';
    if (c == '{' && next != '{') {
      const std::string_view placeholder = pattern.substr(i, pattern.find('}', i) + 1 - i);
      if (!IsSequentialPlaceholder(placeholder)) return {fmt::vformat(format, args), {}};
      const auto arg = args.get(next_arg++);
      fmt::vformat_to(std::back_inserter(text), fmt::string_view(placeholder), fmt::format_args(&arg, 1));
      i += placeholder.size() - 1;
      continue;
    }
    if (!name.empty() && EndsFieldValue(c, quoted)) end_field();
    text.push_back(c);
    if (c == '{' || c == '}') ++i;  // an escaped brace
    if (c == '=' && name.empty()) {
      name = TrailingFieldName(pattern.substr(0, i));
      quoted = next == '"';
      if (quoted) text.push_back(pattern[++i]);
      value_begin = text.size();
    }
  }
  if (!name.empty()) end_field();
  message.text = fmt::to_string(text);
  return message;
}

}  // namespace penstock
