#include "common/json/syntax.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cstdint>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::api_json {
namespace {

// The short escape sequences, and what they stand for.
constexpr std::string_view kLetters = "\"\\/bfnrt";
constexpr std::string_view kCharacters = "\"\\/\b\f\n\r\t";

bool IsSurrogate(uint32_t point) { return point >= 0xD800 && point <= 0xDFFF; }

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

// Returns the offset of the quote that ends the valid string literal at `at`.
size_t FindClosingQuote(std::string_view text, size_t at) {
  at += 1 + PlainPrefixSize(text.substr(at + 1));
  while (text[at] != '"') at += 2 + PlainPrefixSize(text.substr(at + 2));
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
std::optional<uint32_t> TakeEscape(std::string_view* text) {
  if (text->size() < 2) return std::nullopt;
  if (const size_t index = kLetters.find((*text)[1]); index != std::string_view::npos) {
    text->remove_prefix(2);
    return static_cast<uint32_t>(kCharacters[index]);
  }
  const std::optional<uint32_t> high = TakeCodeUnit(text);
  if (!high || !IsSurrogate(*high)) return high;
  const std::string_view after_high = *text;
  const std::optional<uint32_t> low = TakeCodeUnit(text);
  if (*high > 0xDBFF || !low || *low < 0xDC00 || *low > 0xDFFF) {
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
  explicit Validator(std::string_view text) : rest_(text) {}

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
        return "a value: a string in double quotes, a number, an object, an array, true, false or null";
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
      if (!TakeEscape(&rest_)) return false;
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
};

}  // namespace

bool IsValid(std::string_view text) { return Validator(text).Run() == nullptr && IsUtf8(text); }

absl::Status CheckSyntax(std::string_view text, uint64_t first_line) {
  const auto error_at = [&](size_t offset, std::string_view problem) {
    const std::string_view before = text.substr(0, offset);
    const std::string_view line = before.substr(before.rfind('\n') + 1);
    const auto starts_character = [](unsigned char c) { return (c & 0xC0) != 0x80; };
    return absl::InvalidArgumentError(
        fmt::format("invalid JSON at line {}, column {}: {}",
                    first_line + static_cast<uint64_t>(std::count(before.begin(), before.end(), '\n')),
                    1 + std::count_if(line.begin(), line.end(), starts_character), problem));
  };
  if (const size_t zero = text.find('\0'); zero != std::string_view::npos) {
    return error_at(zero, "the input is UTF-16 or binary; encode it as UTF-8");
  }
  if (!IsUtf8(text)) {
    std::string clean(text);
    CleanUtf8(&clean);
    const auto offset = std::mismatch(text.begin(), text.end(), clean.begin()).first - text.begin();
    return error_at(static_cast<size_t>(offset), "the input is not UTF-8");
  }
  Validator validator(text);
  const char* const expected = validator.Run();
  if (expected == nullptr) return absl::OkStatus();
  return error_at(text.size() - validator.rest().size(), fmt::format("expected {}", expected));
}

std::string_view WithoutByteOrderMark(std::string_view text) {
  Consume(&text, "\xEF\xBB\xBF");
  return text;
}

std::string_view Trim(std::string_view text) {
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(WithoutByteOrderMark(text))));
}

void AppendQuoted(std::string_view text, std::string* out) {
  *out += '"';
  while (true) {
    const size_t plain = PlainPrefixSize(text);
    *out += text.substr(0, plain);
    if (plain == text.size()) break;
    const char c = text[plain];
    *out += '\\';
    if (const size_t index = kCharacters.find(c); index != std::string_view::npos) {
      *out += kLetters[index];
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

std::string QuoteLossy(std::string_view text) {
  std::string literal = Quote(text);
  CleanUtf8(&literal);
  return literal;
}

std::string EscapeNonAscii(std::string_view json) {
  std::string out;
  for (size_t i = 0; i < json.size();) {
    const auto lead = static_cast<uint8_t>(json[i++]);
    const int length = std::countl_one(lead);
    uint32_t code = lead & (0x7FU >> length);
    for (int n = 1; n < length && i < json.size(); ++n) code = (code << 6) | (static_cast<uint8_t>(json[i++]) & 0x3FU);
    if (code < 0x7F) {
      out += static_cast<char>(code);
    } else if (code < 0x10000) {
      out += fmt::format("\\u{:04x}", code);
    } else {
      out += fmt::format("\\u{:04x}\\u{:04x}", 0xD800 + ((code - 0x10000) >> 10), 0xDC00 + (code & 0x3FF));
    }
  }
  return out;
}

bool HasUnpairedSurrogate(std::string_view json) {
  for (size_t at = json.find('\\'); at != std::string_view::npos; at = json.find('\\')) {
    json.remove_prefix(at);
    const std::optional<uint32_t> point = TakeEscape(&json);
    if (!point || IsSurrogate(*point)) return true;
  }
  return false;
}

std::string Unquote(std::string_view literal) {
  std::string text;
  for (std::string_view rest = literal.substr(1, literal.size() - 2); !rest.empty();) {
    const std::string_view plain = rest.substr(0, rest.find('\\'));
    text += plain;
    rest.remove_prefix(plain.size());
    const std::optional<uint32_t> point = TakeEscape(&rest);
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
    if (c == '"') at = FindClosingQuote(text, at);
  }
  contents->remove_prefix(std::min(at + 1, text.size()));
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(text.substr(0, at))));
}

std::string_view TakeToken(std::string_view* text) {
  const auto is_separator = [](char c) { return c <= ' ' || c == ',' || c == ':'; };
  const auto is_bracket = [](char c) { return c == '{' || c == '}' || c == '[' || c == ']'; };
  while (!text->empty() && is_separator(text->front())) text->remove_prefix(1);
  if (text->empty()) return {};
  size_t size = 1;
  if (text->front() == '"') {
    size += FindClosingQuote(*text, 0);
  } else if (!is_bracket(text->front())) {
    while (size < text->size() && !is_separator((*text)[size]) && !is_bracket((*text)[size])) ++size;
  }
  const std::string_view token = text->substr(0, size);
  text->remove_prefix(size);
  return token;
}

Object SplitObject(std::string_view object) {
  Object members;
  for (std::string_view rest = Contents(Trim(object)); !rest.empty();) {
    std::string name = Unquote(TakeValue(&rest));
    members[std::move(name)] = TakeValue(&rest);
  }
  return members;
}

std::string JoinObject(const Object& members) {
  std::string object = "{";
  for (const auto& [name, value] : members) {
    if (object.size() > 1) object += ',';
    AppendQuoted(name, &object);
    object.append(":").append(value);
  }
  object += '}';
  return object;
}

}  // namespace penstock::api_json
