#include "worker/examples/report/text_decoder.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <cstddef>
#include <initializer_list>

#include "absl/strings/ascii.h"
#include "common/status.h"
#include "common/text.h"
#include "common/units.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/examples/report/junit_elements.h"

namespace penstock::report {
namespace {

constexpr size_t kDeclarationBytesMax = 1 << 10;
constexpr std::string_view kReplacement = "\uFFFD";

// What windows-1252 has at 0x80 to 0x9F; the five that it leaves free are the control characters of ISO 8859-1.
constexpr std::string_view kWindows1252[] = {
    "\u20AC", "\u0081", "\u201A", "\u0192", "\u201E", "\u2026", "\u2020", "\u2021", "\u02C6", "\u2030", "\u0160",
    "\u2039", "\u0152", "\u008D", "\u017D", "\u008F", "\u0090", "\u2018", "\u2019", "\u201C", "\u201D", "\u2022",
    "\u2013", "\u2014", "\u02DC", "\u2122", "\u0161", "\u203A", "\u0153", "\u009D", "\u017E", "\u0178"};

void AppendWindows1252(char c, std::string* text) {
  const auto byte = static_cast<unsigned char>(c);
  if (byte < 0x80) {
    *text += c;
  } else if (byte < 0xA0) {
    *text += kWindows1252[byte - 0x80];
  } else {
    *text += {static_cast<char>(0xC0 | byte >> 6), static_cast<char>(0x80 | (byte & 0x3F))};
  }
}

// The size of the UTF-8 character beyond ASCII that `text` begins with; 0: none does.
size_t CharacterSize(std::string_view text) {
  for (size_t size = 2; size <= std::min<size_t>(text.size(), 4); ++size) {
    if (IsUtf8(text.substr(0, size))) return size;
  }
  return 0;
}

// Some tools write characters of UTF-16 pairs in two halves of three bytes.
bool BeginsWithHalfOfPair(std::string_view text) {
  return text.size() >= 3 && text[0] == '\xED' && (text[1] & 0xE0) == 0xA0 && (text[2] & 0xC0) == 0x80;
}

// Adds `bytes` as far as their characters are whole, or all of them when nothing follows. Returns how many were added.
size_t AppendUtf8(std::string_view bytes, bool complete, std::string* text, uint64_t* foreign_bytes) {
  size_t begin = 0, at = 0;  // What stands from `begin` to `at` is added as it is.
  while (at < bytes.size()) {
    if (static_cast<unsigned char>(bytes[at]) < 0x80) {
      ++at;
      continue;
    }
    const std::string_view rest = bytes.substr(at);
    const size_t size = CharacterSize(rest);
    at += size;
    if (size > 0) continue;
    if (rest.size() < 4 && !complete) break;  // it may be cut off
    text->append(bytes, begin, at - begin);
    if (BeginsWithHalfOfPair(rest)) {
      *text += kReplacement;
      at += 3;
    } else {
      AppendWindows1252(rest[0], text);
      ++*foreign_bytes;
      ++at;
    }
    begin = at;
  }
  text->append(bytes, begin, at - begin);
  return at;
}

// Small letters and digits alone: "ISO_8859-1" and "iso8859-1" are the same.
std::string PlainName(std::string_view encoding) {
  std::string plain = absl::AsciiStrToLower(ToAbsl(encoding));
  std::erase_if(plain, [](unsigned char c) { return std::isalnum(c) == 0; });
  return plain;
}

bool IsOneOf(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::find(names.begin(), names.end(), name) != names.end();
}
bool BeginsWithOneOf(std::string_view name, std::initializer_list<std::string_view> families) {
  return std::any_of(families.begin(), families.end(), [&](std::string_view it) { return name.starts_with(it); });
}

// Of encodings that iconv converts; those that have states are not among them, as no test tool writes them.
bool IsConvertible(std::string_view encoding) {
  const std::string plain = PlainName(encoding);
  return encoding.find('/') == std::string_view::npos &&  // iconv takes options behind a name
         (BeginsWithOneOf(plain, {"iso8859", "windows125", "cp125", "koi8"}) ||
          IsOneOf(plain, {"utf16le", "utf16be", "utf32le", "utf32be", "shiftjis", "sjis", "windows31j",
                          "cp932",   "eucjp",   "euckr",   "cp949",   "gb2312",   "gbk",  "cp936",
                          "gb18030", "big5",    "cp950",   "cp437",   "cp850",    "cp866"}));
}

// The encoding that an XML declaration at the beginning of `text` names; empty: none does.
std::string_view DeclaredEncoding(std::string_view text) {
  const std::string_view declaration = text.substr(0, text.find("?>"));
  size_t at = declaration.find("encoding");
  if (at == std::string_view::npos) return {};
  at = declaration.find_first_of("'\"", at);
  if (at == std::string_view::npos) return {};
  const std::string_view value = declaration.substr(at + 1);
  return value.substr(0, value.find(declaration[at]));
}

}  // namespace

absl::Status TextDecoder::Feed(std::string_view piece, bool complete, std::string* text) {
  held_ += piece;
  if (encoding_ == Encoding::kUnknown) RETURN_IF_ERROR(Begin(complete));
  if (encoding_ == Encoding::kUtf8) held_.erase(0, AppendUtf8(held_, complete, text, &foreign_bytes_));
  if (encoding_ == Encoding::kOther) DecodeOther(complete, text);
  if (encoding_ == Encoding::kWindows1252) {
    for (const char c : held_) AppendWindows1252(c, text);
    held_.clear();
  }
  return absl::OkStatus();
}

absl::Status TextDecoder::Begin(bool complete) {
  if (held_.size() < 4 && !complete) return absl::OkStatus();
  const auto marked = [&](std::string_view mark) {
    if (!held_.starts_with(mark)) return false;
    held_.erase(0, mark.size());
    return true;
  };
  if (marked("\xEF\xBB\xBF")) return Use("UTF-8");
  if (marked({"\xFF\xFE\0\0", 4})) return Use("UTF-32LE");
  if (marked({"\0\0\xFE\xFF", 4})) return Use("UTF-32BE");
  if (marked("\xFF\xFE")) return Use("UTF-16LE");
  if (marked("\xFE\xFF")) return Use("UTF-16BE");
  if (!fixed_encoding_.empty()) return Use(fixed_encoding_);
  if (held_.size() >= 2 && held_[0] != '\0' && held_[1] == '\0') return Use("UTF-16LE");
  if (held_.size() >= 2 && held_[0] == '\0' && held_[1] != '\0') return Use("UTF-16BE");

  const std::string_view text = Trim(std::string_view(held_).substr(0, kDeclarationBytesMax));
  const bool declares = text.starts_with(std::string_view("<?xml").substr(0, text.size()));
  const bool told = !declares || text.find("?>") != std::string_view::npos;
  if (!told && !complete && held_.size() < kDeclarationBytesMax) return absl::OkStatus();
  const std::string_view declared = declares ? DeclaredEncoding(text) : "";
  // What is declared in single bytes is in no encoding whose characters have at least two.
  return Use(BeginsWithOneOf(PlainName(declared), {"utf16", "utf32", "ucs", "iso10646ucs"}) ? "" : declared);
}

absl::Status TextDecoder::Use(std::string_view encoding) {
  const std::string plain = PlainName(encoding);
  if (IsOneOf(plain, {"", "utf8", "cp65001", "unicode"})) {
    encoding_ = Encoding::kUtf8;
    return absl::OkStatus();
  }
  // Windows calls by the name of ISO 8859-1 what has also the euro and typographic quotes.
  if (IsOneOf(plain, {"windows1252", "cp1252", "iso88591", "latin1", "usascii", "ascii", "ansix341968"})) {
    encoding_ = Encoding::kWindows1252;
    return absl::OkStatus();
  }
  name_ = encoding;
  iconv_t const none = reinterpret_cast<iconv_t>(intptr_t{-1});
  iconv_t const converter = IsConvertible(encoding) ? iconv_open("UTF-8", name_.c_str()) : none;
  if (converter == none) {
    return absl::InvalidArgumentError(
        fmt::format("unsupported encoding '{}'; save the file as UTF-8", ToUtf8(encoding.substr(0, 40))));
  }
  converter_ = {converter, &iconv_close};
  encoding_ = Encoding::kOther;
  return absl::OkStatus();
}

void TextDecoder::DecodeOther(bool complete, std::string* text) {
  char* in = held_.data();
  size_t in_left = held_.size();
  std::array<char, 4096> buffer;
  while (in_left > 0) {
    char* out = buffer.data();
    size_t out_left = buffer.size();
    const size_t result = iconv(converter_.get(), &in, &in_left, &out, &out_left);
    const int error = result == static_cast<size_t>(-1) ? errno : 0;
    text->append(buffer.data(), buffer.size() - out_left);
    if (error == E2BIG || error == 0) continue;
    if (error == EINVAL && !complete) break;  // A character is cut off.
    const size_t unit = std::min<size_t>(name_.starts_with("UTF-32")   ? 4
                                         : name_.starts_with("UTF-16") ? 2
                                                                       : 1,
                                         in_left);
    *text += kReplacement;
    foreign_bytes_ += unit;
    in += unit;
    in_left -= unit;
  }
  held_.erase(0, held_.size() - in_left);
}

std::string TextDecoder::Complaint() const {
  if (foreign_bytes_ == 0) return "";
  const std::string bytes = foreign_bytes_ == 1 ? "1 byte is" : FormatCount(foreign_bytes_) + " bytes are";
  if (encoding_ == Encoding::kUtf8) return fmt::format("{} not valid UTF-8 and read as windows-1252", bytes);
  return fmt::format("{} not valid {} and shown as {}", bytes, name_, kReplacement);
}

std::string ToUtf8(std::string_view text) {
  std::string decoded;
  uint64_t foreign_bytes = 0;
  AppendUtf8(text, /*complete=*/true, &decoded, &foreign_bytes);
  return decoded;
}

}  // namespace penstock::report
