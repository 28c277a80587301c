#include "common/json/syntax.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <cstring>
#include <optional>

#include "absl/strings/ascii.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::api_json {
namespace {

bool Consume(std::string_view* text, std::string_view prefix) {
  if (!text->starts_with(prefix)) return false;
  text->remove_prefix(prefix.size());
  return true;
}

// Counts the bytes before the first quote, backslash or control character, eight at a time.
size_t PlainPrefixSize(std::string_view text) {
  constexpr uint64_t kOnes = 0x0101010101010101;
  const auto below = [](uint64_t word, uint64_t limit) { return (word - kOnes * limit) & ~word & kOnes * 0x80; };
  size_t at = 0;
  for (uint64_t word = 0; at + sizeof(word) <= text.size(); at += sizeof(word)) {
    std::memcpy(&word, text.data() + at, sizeof(word));
    if ((below(word, ' ') | below(word ^ kOnes * '"', 1) | below(word ^ kOnes * '\\', 1)) != 0) break;
  }
  while (at < text.size() && static_cast<unsigned char>(text[at]) >= ' ' && text[at] != '"' && text[at] != '\\') ++at;
  return at;
}

std::optional<uint32_t> TakeCodeUnit(std::string_view* text) {
  uint32_t unit = 0;
  if (!Consume(text, "\\u") || text->size() < 4) return std::nullopt;
  if (std::from_chars(text->data(), text->data() + 4, unit, 16).ptr != text->data() + 4) return std::nullopt;
  text->remove_prefix(4);
  return unit;
}

// Returns the code point of the escape sequence at the start of `text`, if it is valid.
std::optional<uint32_t> TakeEscape(std::string_view* text, Surrogates surrogates) {
  constexpr std::string_view kLetters = "\"\\/bfnrt";
  constexpr std::string_view kCharacters = "\"\\/\b\f\n\r\t";
  if (text->size() < 2) return std::nullopt;
  if (const size_t index = kLetters.find((*text)[1]); index != std::string_view::npos) {
    text->remove_prefix(2);
    return static_cast<uint32_t>(kCharacters[index]);
  }
  const std::optional<uint32_t> high = TakeCodeUnit(text);
  if (!high || *high < 0xD800 || *high > 0xDFFF) return high;
  const std::string_view after_high = *text;
  const std::optional<uint32_t> low = TakeCodeUnit(text);
  if (*high > 0xDBFF || !low || *low < 0xDC00 || *low > 0xDFFF) {
    if (surrogates == Surrogates::kPaired) return std::nullopt;
    *text = after_high;
    return high;
  }
  return 0x10000 + ((*high - 0xD800) << 10) + (*low - 0xDC00);
}

void AppendCodePoint(uint32_t point, std::string* out) {
  constexpr uint32_t kLeadBytes[] = {0, 0xC0, 0xE0, 0xF0};
  int more = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
  *out += static_cast<char>(kLeadBytes[more] | point >> (6 * more));
  while (more-- > 0) *out += static_cast<char>(0x80 | (point >> (6 * more) & 0x3F));
}

// Iterative, so that deep nesting cannot overflow the stack.
class Validator {
 public:
  Validator(std::string_view text, Surrogates surrogates) : rest_(text), surrogates_(surrogates) {}

  // Returns what was expected at rest(), or null if the text is valid.
  const char* Run() {
    std::string closers;
    while (true) {
      if (closers.ends_with('}')) {
        if (!Token('"') || !StringBody()) return "a field name in double quotes";
        if (!Token(':')) return "':'";
      }
      if (const bool object = Token('{'); object || Token('[')) {
        if (const char closer = object ? '}' : ']'; !Token(closer)) {
          closers += closer;
          continue;
        }
      } else if (Token('"')) {
        if (!StringBody()) return R"(a closing quote, or a valid escape sequence such as \n or \\)";
      } else if (!Consume(&rest_, "true") && !Consume(&rest_, "false") && !Consume(&rest_, "null") && !Number()) {
        return "a string in double quotes, a number, an object, an array, true, false or null";
      }
      while (!closers.empty() && Token(closers.back())) closers.pop_back();
      if (closers.empty()) break;
      if (!Token(',')) return closers.back() == '}' ? "',' or '}'" : "',' or ']'";
    }
    SkipSpace();
    return rest_.empty() ? nullptr : "the end of the input";
  }

  std::string_view rest() const { return rest_; }

 private:
  template <class Predicate>
  bool Skip(Predicate matches) {
    const auto count = static_cast<size_t>(std::find_if_not(rest_.begin(), rest_.end(), matches) - rest_.begin());
    rest_.remove_prefix(count);
    return count > 0;
  }
  void SkipSpace() {
    Skip([](char c) { return c == ' ' || c == '\n' || c == '\t' || c == '\r'; });
  }
  bool Token(char c) {
    SkipSpace();
    return Consume(&rest_, {&c, 1});
  }

  bool StringBody() {
    while (true) {
      rest_.remove_prefix(PlainPrefixSize(rest_));
      if (!rest_.starts_with('\\')) return Consume(&rest_, "\"");
      if (!TakeEscape(&rest_, surrogates_)) return false;
    }
  }

  bool Number() {
    const auto digits = [this] { return Skip([](char c) { return c >= '0' && c <= '9'; }); };
    Consume(&rest_, "-");
    if (!Consume(&rest_, "0") && !digits()) return false;
    if (Consume(&rest_, ".") && !digits()) return false;
    if (!Consume(&rest_, "e") && !Consume(&rest_, "E")) return true;
    if (!Consume(&rest_, "+")) Consume(&rest_, "-");
    return digits();
  }

  std::string_view rest_;
  const Surrogates surrogates_;
};

}  // namespace

absl::Status CheckSyntax(std::string_view text, Surrogates surrogates) {
  if (text.find('\0') != std::string_view::npos) {
    return absl::InvalidArgumentError("invalid JSON: the input is UTF-16 or binary; encode it as UTF-8");
  }
  if (!IsUtf8(text)) return absl::InvalidArgumentError("invalid JSON: the input is not UTF-8");
  Validator validator(text, surrogates);
  const char* const expected = validator.Run();
  if (expected == nullptr) return absl::OkStatus();
  const std::string_view before = text.substr(0, text.size() - validator.rest().size());
  const size_t line_start = before.rfind('\n') + 1;
  return absl::InvalidArgumentError(fmt::format("invalid JSON at line {}, column {}: expected {}",
                                                1 + std::count(before.begin(), before.end(), '\n'),
                                                1 + before.size() - line_start, expected));
}

void AppendQuoted(std::string_view text, std::string* out) {
  *out += '"';
  while (true) {
    const size_t plain = PlainPrefixSize(text);
    *out += text.substr(0, plain);
    if (plain == text.size()) break;
    const char c = text[plain];
    *out += '\\';
    if (c >= ' ') {
      *out += c;
    } else {
      *out += c < 0x10 ? "u000" : "u001";
      *out += "0123456789abcdef"[c & 0xF];
    }
    text.remove_prefix(plain + 1);
  }
  *out += '"';
}

std::string Quote(std::string_view text) {
  std::string literal;
  AppendQuoted(text, &literal);
  return literal;
}

std::string Unquote(std::string_view literal) {
  std::string text;
  for (std::string_view rest = literal.substr(1, literal.size() - 2); !rest.empty();) {
    const std::string_view plain = rest.substr(0, rest.find('\\'));
    text += plain;
    rest.remove_prefix(plain.size());
    const std::optional<uint32_t> point = TakeEscape(&rest, Surrogates::kAny);
    if (!point) break;
    AppendCodePoint(*point, &text);
  }
  return text;
}

std::string_view Contents(std::string_view value) {
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(value.substr(1, value.size() - 2))));
}

std::string_view TakeValue(std::string_view* contents) {
  const std::string_view text = *contents;
  int depth = 0;
  size_t at = 0;
  for (; at < text.size(); ++at) {
    const char c = text[at];
    if (depth == 0 && (c == ',' || c == ':')) break;
    if (c == '{' || c == '[') ++depth;
    if (c == '}' || c == ']') --depth;
    if (c != '"') continue;
    at += 1 + PlainPrefixSize(text.substr(at + 1));
    while (text[at] != '"') at += 2 + PlainPrefixSize(text.substr(at + 2));
  }
  contents->remove_prefix(std::min(at + 1, text.size()));
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(text.substr(0, at))));
}

}  // namespace penstock::api_json
