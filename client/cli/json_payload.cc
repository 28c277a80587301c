#include "client/cli/json_payload.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// Checks the grammar only. nlohmann::json would reject valid payloads (very large numbers, unpaired surrogate escapes)
// and accept anything after a NUL byte. It does not recurse, so nesting is unlimited.
class JsonSyntax {
 public:
  explicit JsonSyntax(std::string_view text) : rest_(text) {}

  bool Check() {
    std::string closers;  // one for each open array or object
    while (true) {
      if (closers.ends_with('}') && !Key()) return false;
      if (Token("[")) {
        closers += ']';
        if (!Peek(']')) continue;
      } else if (Token("{")) {
        closers += '}';
        if (!Peek('}')) continue;
      } else if (!Scalar()) {
        return false;
      }
      while (!closers.empty() && Token({&closers.back(), 1})) closers.pop_back();
      if (closers.empty()) break;
      if (!Token(",")) return Fail(closers.back() == ']' ? "',' or ']'" : "',' or '}'");
    }
    TakeAll(kBlanks);
    return rest_.empty() || Fail("nothing after the value");
  }

  // After a failure: the text from the error on, and what was expected there.
  std::string_view rest() const { return rest_; }
  std::string_view expected() const { return expected_; }

 private:
  static constexpr std::string_view kBlanks = " \t\r\n";
  static constexpr std::string_view kDigits = "0123456789";

  bool Key() {
    if (!Token("\"")) return Fail("a key in double quotes");
    return RestOfString() && (Token(":") || Fail("':'"));
  }

  bool Scalar() {
    if (Token("\"")) return RestOfString();
    if (Token("true") || Token("false") || Token("null")) return true;
    const bool negative = TakeOne("-");
    if (!TakeOne("0") && !TakeAll(kDigits)) return Fail(negative ? "a digit" : "a value");
    if (TakeOne(".") && !TakeAll(kDigits)) return Fail("a digit");
    if (!TakeOne("eE")) return true;
    TakeOne("+-");
    return TakeAll(kDigits) || Fail("a digit");
  }

  bool RestOfString() {
    while (true) {
      const auto is_special = [](unsigned char c) { return c < ' ' || c == '"' || c == '\\'; };
      const std::string_view run(rest_.begin(), std::find_if(rest_.begin(), rest_.end(), is_special));
      if (!IsUtf8(run)) return Fail("a string encoded in UTF-8");
      rest_.remove_prefix(run.size());
      if (TakeOne("\"")) return true;
      if (!TakeOne("\\")) return Fail(rest_.empty() ? "a closing quote" : "a closing quote or an escaped character");
      if (TakeOne("\"\\/bfnrt")) continue;
      if (!TakeOne("u")) return Fail("a valid escape sequence");
      for (int i = 0; i < 4; ++i) {
        if (!TakeOne("0123456789abcdefABCDEF")) return Fail("a hexadecimal digit");
      }
    }
  }

  bool Peek(char c) {
    TakeAll(kBlanks);
    return rest_.starts_with(c);
  }
  bool Token(std::string_view token) {
    TakeAll(kBlanks);
    return rest_.starts_with(token) && Skip(token.size());
  }
  bool TakeOne(std::string_view set) {
    return !rest_.empty() && set.find(rest_[0]) != std::string_view::npos && Skip(1);
  }
  bool TakeAll(std::string_view set) { return Skip(std::min(rest_.find_first_not_of(set), rest_.size())); }
  bool Skip(size_t bytes) {
    rest_.remove_prefix(bytes);
    return bytes > 0;
  }
  bool Fail(std::string_view expected) {
    expected_ = expected;
    return false;
  }

  std::string_view rest_;
  std::string_view expected_;
};

}  // namespace

bool IsJsonContentType(std::string_view content_type) {
  std::string type(content_type.substr(0, content_type.find(';')));
  absl::StripAsciiWhitespace(&type);
  absl::AsciiStrToLower(&type);
  return type.ends_with("/json") || type.ends_with("+json");
}

absl::Status ValidateJson(std::string_view text, uint64_t first_line) {
  JsonSyntax syntax(text);
  if (syntax.Check()) return absl::OkStatus();
  const std::string_view before = text.substr(0, text.size() - syntax.rest().size());
  const std::string_view line = before.substr(before.rfind('\n') + 1);
  const auto starts_character = [](unsigned char c) { return (c & 0xc0) != 0x80; };
  const bool utf16 = text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff");
  return absl::InvalidArgumentError(fmt::format(
      "invalid JSON at line {}, column {}: expected {}",
      first_line + static_cast<uint64_t>(std::count(before.begin(), before.end(), '\n')),
      1 + std::count_if(line.begin(), line.end(), starts_character), utf16 ? "UTF-8, not UTF-16" : syntax.expected()));
}

absl::Status PrepareJsonPayload(std::string_view content_type, std::string* payload) {
  if (!IsJsonContentType(content_type)) return absl::OkStatus();
  if (payload->starts_with("\xef\xbb\xbf")) payload->erase(0, 3);
  const absl::Status status = ValidateJson(*payload);
  if (status.ok()) return status;
  return absl::InvalidArgumentError(fmt::format("payload: {}; fix the payload, or use a --content-type other than {}",
                                                ToStd(status.message()), content_type));
}

bool StartsLikeJson(std::string_view text) {
  const size_t first = text.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && (text[first] == '{' || text[first] == '[');
}

absl::Status InferContentType(std::string* data, std::string* content_type) {
  if (data->empty()) return absl::OkStatus();
  const size_t mark_bytes = data->starts_with("\xef\xbb\xbf") ? 3 : 0;
  if (content_type->empty()) {
    const std::string_view text = std::string_view(*data).substr(mark_bytes);
    // JSON in UTF-16, as PowerShell writes it, is reported instead of being sent as binary data.
    if (StartsLikeJson(text.substr(text.starts_with("\xff\xfe") ? 2 : 0)) || ValidateJson(text).ok()) {
      *content_type = "application/json";
    } else if (IsUtf8(text)) {
      *content_type = "text/plain";
    }
  }
  if (!IsJsonContentType(*content_type)) return absl::OkStatus();
  data->erase(0, mark_bytes);
  return ValidateJson(*data);
}

absl::Status PrepareValue(std::string_view name, std::string* data, std::string* content_type) {
  const absl::Status status = InferContentType(data, content_type);
  if (status.ok()) return status;
  return absl::InvalidArgumentError(
      fmt::format("{}: {}; fix it, or set a --content-type such as text/plain", name, ToStd(status.message())));
}

}  // namespace penstock::cli
