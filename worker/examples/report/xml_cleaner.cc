#include "worker/examples/report/xml_cleaner.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <system_error>

#include "fmt/format.h"

namespace penstock::report {
namespace {

constexpr size_t kReferenceBytesMax = 16;  // "&#x10FFFF;" and some zeros in front
constexpr size_t kSequenceBytesMax = 32;   // of what steers a terminal
constexpr size_t kMarkBytesMax = 64;       // more than a reference to an escape character and its sequence
constexpr uint32_t kEscape = 0x1B;

// By byte: it needs no look, wherever it stands.
constexpr std::array<bool, 256> PlainBytes() {
  std::array<bool, 256> plain = {};
  for (size_t byte = 0; byte < plain.size(); ++byte) plain[byte] = byte >= 0x20;
  plain['\t'] = plain['\n'] = plain['\r'] = true;
  plain['<'] = plain['&'] = plain[']'] = false;
  plain[0xEF] = false;  // U+FFFE and U+FFFF begin with it.
  return plain;
}
constexpr std::array<bool, 256> kPlain = PlainBytes();

bool IsForbidden(uint32_t code) {
  if (code < 0x20) return code != '\t' && code != '\n' && code != '\r';
  return (code >= 0xD800 && code < 0xE000) || code == 0xFFFE || code == 0xFFFF || code > 0x10FFFF;
}

// How much of `text` needs no look. Most tags and references do not either.
size_t PlainSize(std::string_view text) {
  size_t size = 0;
  while (size < text.size()) {
    const char c = text[size];
    if (!kPlain[static_cast<unsigned char>(c)]) {
      const char next = size + 1 < text.size() ? text[size + 1] : '!';
      if (!(c == '<' && next != '!') && !(c == '&' && next >= 'a' && next <= 'z')) break;
    }
    ++size;
  }
  return size;
}

// How much of `text`, which stands behind an escape character, steers a terminal: "[1;31m", "(B". 0: nothing does.
size_t SequenceSize(std::string_view text) {
  if (text.size() >= 2 && (text[0] == '(' || text[0] == ')')) return text[1] == 'B' || text[1] == '0' ? 2 : 0;
  if (text.empty() || text[0] != '[') return 0;
  const size_t end = text.find_first_not_of("0123456789;:?", 1);
  if (end == std::string_view::npos || end > kSequenceBytesMax) return 0;
  const char last = text[end];
  return (last >= 'A' && last <= 'Z') || (last >= 'a' && last <= 'z') ? end + 1 : 0;
}

// Shows a forbidden character, which took `size` bytes of `rest`, or leaves it out with what it begins.
size_t CleanForbidden(uint32_t code, size_t size, std::string_view rest, std::string* clean) {
  const size_t sequence = code == kEscape ? SequenceSize(rest.substr(size)) : 0;
  if (sequence == 0) *clean += fmt::format("[U+{:04X}]", code);
  return size + sequence;
}

// How much of `text` can be cleaned while more of it is to come: a mark near its end may go on there.
size_t WholeSize(std::string_view text) {
  const size_t mark = text.find_last_not_of("!-[CDATA#x0123456789abcdefABCDEF;:?()\xBF");
  if (mark == std::string_view::npos || text.size() - mark > kMarkBytesMax) return text.size();
  if (std::string_view("<&]\x1B\xEF").find(text[mark]) == std::string_view::npos) return text.size();
  return text[mark] == ']' ? text.find_last_not_of(']', mark) + 1 : mark;
}

uint64_t CountLines(std::string_view text) { return static_cast<uint64_t>(std::count(text.begin(), text.end(), '\n')); }

}  // namespace

void XmlCleaner::Feed(std::string_view piece, bool complete, std::string* clean) {
  rest_ += piece;
  const std::string_view text = rest_;
  const size_t end = complete ? text.size() : WholeSize(text);
  size_t at = 0;
  while (at < end) {
    const std::string_view rest = text.substr(at);
    const auto byte = static_cast<unsigned char>(rest[0]);
    if (section_ == Section::kBeginning) {
      const size_t blanks = std::min(rest.find_first_not_of(" \t\r\n"), rest.size());
      lines_left_out_ += CountLines(rest.substr(0, blanks));
      if (blanks < rest.size())
        section_ = rest[blanks] == '\xFE' || rest[blanks] == '\xFF' ? Section::kUtf16 : Section::kMarkup;
      at += blanks;
    } else if (is_utf16()) {
      *clean += rest;
      at += rest.size();
    } else if (section_ == Section::kComment) {
      const size_t close = rest.find("-->");
      // The end may be cut, too.
      const size_t size = close == std::string_view::npos ? rest.size() - std::min<size_t>(rest.size(), 2) : close + 3;
      clean->append(CountLines(rest.substr(0, size)), '\n');
      at += size;
      if (close == std::string_view::npos) break;
      section_ = Section::kMarkup;
    } else if (const size_t plain = PlainSize(text.substr(at, end - at)); plain > 0) {
      clean->append(rest, 0, plain);
      at += plain;
    } else if (byte == '<' || byte == ']') {
      at += CleanBracket(rest, clean);
    } else if (byte == '&') {
      at += CleanReference(rest, clean);
    } else if (byte < 0x20) {
      at += CleanForbidden(byte, 1, rest, clean);
    } else if (rest.starts_with("\uFFFE") || rest.starts_with("\uFFFF")) {
      at += CleanForbidden(rest.starts_with("\uFFFE") ? 0xFFFE : 0xFFFF, 3, rest, clean);
    } else {
      *clean += rest[0];
      ++at;
    }
  }
  rest_.erase(0, at);
}

size_t XmlCleaner::CleanBracket(std::string_view rest, std::string* clean) {
  struct Border {
    Section from;
    std::string_view mark;
    Section to;
  };
  static constexpr Border kBorders[] = {{Section::kMarkup, "<!--", Section::kComment},
                                        {Section::kMarkup, "<![CDATA[", Section::kCdata},
                                        {Section::kCdata, "]]>", Section::kMarkup}};
  for (const auto& [from, mark, to] : kBorders) {
    if (section_ != from || !rest.starts_with(mark)) continue;
    section_ = to;
    if (to != Section::kComment) *clean += mark;
    return mark.size();
  }
  *clean += rest[0];
  return 1;
}

size_t XmlCleaner::CleanReference(std::string_view rest, std::string* clean) const {
  const size_t size = rest.substr(0, kReferenceBytesMax).find(';');
  if (section_ == Section::kMarkup && rest.starts_with("&#") && size != std::string_view::npos) {
    const bool hex = rest.starts_with("&#x");
    const char* const end = rest.data() + size;
    uint32_t code = 0;
    const auto [stop, error] = std::from_chars(rest.data() + (hex ? 3 : 2), end, code, hex ? 16 : 10);
    if (error == std::errc() && stop == end && IsForbidden(code)) return CleanForbidden(code, size + 1, rest, clean);
  }
  *clean += '&';
  return 1;
}

}  // namespace penstock::report
