#include "client/cli/workflow/yaml_document.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::cli::workflow {
namespace {

// Each of 16 nested workflows takes three levels, and payloads add their own.
constexpr size_t kDocumentDepthMax = 128;

void AppendUtf8(uint32_t code, std::string* out) {
  constexpr uint32_t kLeadBits[] = {0, 0xc0, 0xe0, 0xf0};
  const int continuations = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
  *out += static_cast<char>(kLeadBits[continuations] | code >> (6 * continuations));
  for (int i = continuations - 1; i >= 0; --i) *out += static_cast<char>(0x80 | (code >> (6 * i) & 0x3f));
}

// Invalid UTF-16 becomes invalid UTF-8, which CheckCharacters reports with its position.
std::string DecodeUtf16(std::string_view bytes, bool big_endian) {
  const auto unit = [&](size_t at) -> uint32_t {
    const uint32_t first = static_cast<unsigned char>(bytes[at]);
    const uint32_t second = static_cast<unsigned char>(bytes[at + 1]);
    return big_endian ? first << 8 | second : second << 8 | first;
  };
  std::string text;
  for (size_t at = 0; at + 1 < bytes.size(); at += 2) {
    uint32_t code = unit(at);
    if ((code & 0xfc00) == 0xd800 && at + 3 < bytes.size() && (unit(at + 2) & 0xfc00) == 0xdc00) {
      at += 2;
      code = 0x10000 + ((code & 0x3ff) << 10 | (unit(at) & 0x3ff));
    }
    AppendUtf8(code, &text);
  }
  if (bytes.size() % 2 != 0) text += '\xff';
  return text;
}

std::string NormalizeEncoding(std::string_view bytes) {
  const bool big_endian = bytes.starts_with("\xfe\xff") || bytes.starts_with('\0');
  const bool little_endian = bytes.starts_with("\xff\xfe") || (bytes.size() > 1 && bytes[1] == '\0');
  std::string text = big_endian || little_endian ? DecodeUtf16(bytes, big_endian) : std::string(bytes);
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);
  return absl::StrReplaceAll(text, {{"\r\n", "\n"}, {"\r", "\n"}});
}

absl::Status CheckCharacters(const std::string& text, std::string_view file) {
  std::string valid = text;
  CleanUtf8(&valid);
  int line = 1;
  int column = 1;
  for (size_t i = 0; i < text.size(); ++i) {
    const auto byte = static_cast<unsigned char>(text[i]);
    if (text[i] != valid[i] || (byte < ' ' && byte != '\n' && byte != '\t')) {
      return absl::InvalidArgumentError(
          fmt::format("{}:{}:{}: invalid byte 0x{:02x}; save the file as UTF-8 text without control characters", file,
                      line, column, byte));
    }
    if ((byte & 0xc0) != 0x80) ++column;
    if (byte == '\n') {
      ++line;
      column = 1;
    }
  }
  return absl::OkStatus();
}

// yaml-cpp decodes two escape sequences to Latin-1.
absl::Status CheckEscapes(const YamlNode& node) {
  constexpr std::string_view kProblem = R"(the escapes \_ and \N are not supported; write \xa0 or \x85)";
  if (!IsUtf8(node.text)) return ErrorAt(node, kProblem);
  for (const YamlNode& item : node.items) RETURN_IF_ERROR(CheckEscapes(item));
  for (const YamlEntry& entry : node.entries) {
    if (!IsUtf8(entry.key)) return ErrorAtKey(entry, kProblem);
    RETURN_IF_ERROR(CheckEscapes(entry.value));
  }
  return absl::OkStatus();
}

// The braces of an unquoted template cause a syntax error, and quoting them would not make it work.
absl::Status ExplainTemplateError(const absl::Status& error, const std::string& text, std::string_view file) {
  const std::string message(error.message());
  int number = 0;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    if (!message.starts_with(fmt::format("{}:{}:", file, ++number))) continue;
    if (!absl::StrContains(line, "{{") && !absl::StrContains(line, "${")) break;
    return absl::InvalidArgumentError(
        message +
        "; templates are not substituted, so pass values as in inputs: {day: $input.day}, and quote literal braces");
  }
  return error;
}

bool IsYamlNumber(std::string text) {
  absl::AsciiStrToLower(&text);
  if (text.starts_with('+') || text.starts_with('-')) text.erase(0, 1);
  const auto only = [&](const char* characters, size_t from) {
    return text.size() > from && text.find_first_not_of(characters, from) == std::string::npos;
  };
  if (text.starts_with("0x")) return only("0123456789abcdef", 2);
  if (text.starts_with("0o")) return only("01234567", 2);
  double value = 0;
  return text == ".inf" || text == ".nan" || (only("0123456789.e+-", 0) && absl::SimpleAtod(text, &value));
}

absl::StatusOr<std::string> ScalarToJson(const YamlNode& node) {
  const std::string& text = node.text;
  if (!node.quoted) {
    if (text == "True" || text == "TRUE" || text == "False" || text == "FALSE") return absl::AsciiStrToLower(text);
    if (api_json::IsValid(text)) return text;
    if (IsYamlNumber(text)) {
      return ErrorAt(
          node, fmt::format("{0} is ambiguous; write \"{0}\" for a string, or a JSON number such as 7 or 0.5", text));
    }
  }
  return api_json::Quote(text);
}

}  // namespace

absl::StatusOr<YamlNode> ParseDocument(std::string_view bytes, std::string_view file) {
  const std::string text = NormalizeEncoding(bytes);
  RETURN_IF_ERROR(CheckCharacters(text, file));
  absl::StatusOr<YamlNode> parsed =
      ParseYaml(text, file, {.aliases = true, .columns = true, .depth_max = kDocumentDepthMax});
  if (!parsed.ok()) return ExplainTemplateError(parsed.status(), text, file);
  YamlNode root = *std::move(parsed);
  if (root.kind != YamlNode::Kind::kMap) {
    return absl::InvalidArgumentError(fmt::format("{}:1:1: expected a mapping with name, queue and steps", file));
  }
  RETURN_IF_ERROR(CheckEscapes(root));
  return root;
}

absl::Status ErrorAt(const YamlNode& node, std::string_view problem) {
  return absl::InvalidArgumentError(fmt::format("{}: {}", node.Where(), problem));
}

absl::Status ErrorAtKey(const YamlEntry& entry, std::string_view problem) {
  return absl::InvalidArgumentError(fmt::format("{}: {}", KeyPosition(entry), problem));
}

std::string KeyPosition(const YamlEntry& entry) {
  return fmt::format("{}:{}:{}", *entry.value.file, entry.line, entry.column);
}

absl::StatusOr<std::string> YamlToJson(const YamlNode& node) {
  if (node.kind == YamlNode::Kind::kNull) return "null";
  if (node.kind == YamlNode::Kind::kScalar) return ScalarToJson(node);
  std::vector<std::string> parts;
  for (const YamlNode& item : node.items) {
    ASSIGN_OR_RETURN(parts.emplace_back(), YamlToJson(item));
  }
  for (const YamlEntry& entry : node.entries) {
    ASSIGN_OR_RETURN(const std::string value, YamlToJson(entry.value));
    parts.push_back(fmt::format("{}:{}", api_json::Quote(entry.key), value));
  }
  const std::string joined = absl::StrJoin(parts, ",");
  return node.kind == YamlNode::Kind::kList ? "[" + joined + "]" : "{" + joined + "}";
}

}  // namespace penstock::cli::workflow
