#include "common/access/access_file.h"

#include <algorithm>
#include <initializer_list>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/config/yaml_node.h"
#include "common/input.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr size_t kPrincipalMax = 256;
constexpr size_t kHashDigits = 64;

absl::Status WrongAt(const YamlNode& node, std::string_view problem) {
  return absl::InvalidArgumentError(fmt::format("{}: {}", node.Where(), problem));
}

// A key that is misspelt would allow more or less than its author believes.
absl::Status CheckKeys(const YamlNode& node, std::string_view what, std::initializer_list<std::string_view> keys,
                       bool all_needed) {
  if (node.kind != YamlNode::Kind::kMap) {
    return WrongAt(node, fmt::format("{} must have the keys {}", what, fmt::join(keys, ", ")));
  }
  for (const YamlEntry& entry : node.entries) {
    if (std::find(keys.begin(), keys.end(), entry.key) != keys.end()) continue;
    return absl::InvalidArgumentError(fmt::format("{}:{}: '{}' is no key of {}; valid are {}", *node.file, entry.line,
                                                  entry.key, what, fmt::join(keys, ", ")));
  }
  for (const std::string_view key : keys) {
    const YamlNode* value = node.Find(key);
    const bool missing = value == nullptr || value->kind == YamlNode::Kind::kNull;
    if (all_needed && missing) return WrongAt(node, fmt::format("{} needs '{}'", what, key));
  }
  return absl::OkStatus();
}

// A list of texts, or one text with commas.
absl::StatusOr<std::vector<std::string>> TextsOf(const YamlNode& map, std::string_view key) {
  const YamlNode& node = *map.Find(key);
  std::vector<std::string> texts;
  if (node.kind == YamlNode::Kind::kScalar) texts = absl::StrSplit(node.text, ',');
  for (const YamlNode& item : node.items) {
    if (item.kind != YamlNode::Kind::kScalar) {
      return WrongAt(item, fmt::format("{}: each item must be a text; put it in quotes", key));
    }
    texts.push_back(item.text);
  }
  for (std::string& text : texts) absl::StripAsciiWhitespace(&text);
  if (texts.empty() || std::count(texts.begin(), texts.end(), "") > 0) {
    return WrongAt(node, fmt::format("{} must be a list of one or more texts, none of them empty", key));
  }
  return texts;
}

bool IsQueuePattern(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("._:-/*").find(c) != std::string_view::npos;
  });
}

absl::StatusOr<AccessRule> ReadRule(const YamlNode& node) {
  RETURN_IF_ERROR(CheckKeys(node, "a rule", {"who", "queues", "rights"}, /*all_needed=*/true));
  AccessRule rule;
  rule.line = node.line;
  ASSIGN_OR_RETURN(rule.who, TextsOf(node, "who"));
  for (const std::string& who : rule.who) {
    if (who == kAnonymous || (who.starts_with(kCertificatePrefix) && who != kCertificatePrefix)) continue;
    if (const absl::Status named = CheckTokenOwner(who); !named.ok()) return WrongAt(node, ToStd(named.message()));
  }
  ASSIGN_OR_RETURN(rule.queues, TextsOf(node, "queues"));
  for (const std::string& pattern : rule.queues) {
    if (IsQueuePattern(pattern)) continue;
    return WrongAt(node,
                   fmt::format("'{}' fits no queue; valid are A-Z a-z 0-9 . _ : - / and * for any text", pattern));
  }
  ASSIGN_OR_RETURN(const std::vector<std::string> rights, TextsOf(node, "rights"));
  for (const std::string& name : rights) {
    if (const std::optional<Right> right = ParseRight(name)) {
      rule.rights.Add(*right);
    } else if (name == "all") {
      rule.rights = Rights::All();
    } else {
      return WrongAt(node,
                     fmt::format("'{}' is no right; valid are {}, all", name, fmt::join(Rights::All().Names(), ", ")));
    }
  }
  return rule;
}

absl::StatusOr<KnownToken> ReadToken(const YamlNode& node) {
  RETURN_IF_ERROR(CheckKeys(node, "a token", {"who", "sha256", "ends"}, /*all_needed=*/true));
  KnownToken token = {node.Find("who")->text, absl::AsciiStrToLower(node.Find("sha256")->text), {}};
  if (const absl::Status named = CheckTokenOwner(token.who); !named.ok()) return WrongAt(node, ToStd(named.message()));
  // The message does not repeat the value, which may be a token that was pasted there.
  if (token.hash.size() != kHashDigits || token.hash.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return WrongAt(node, "sha256 must be 64 hexadecimal digits: the hash of the token, not the token");
  }
  const std::string& ends = node.Find("ends")->text;
  if ((!absl::ParseTime(absl::RFC3339_full, ends, &token.ends, nullptr) &&
       !absl::ParseTime("%Y-%m-%d", ends, &token.ends, nullptr)) ||
      token.ends < absl::UnixEpoch() || absl::ToCivilYear(token.ends, absl::UTCTimeZone()).year() > 9'999) {
    return WrongAt(node, fmt::format("ends: '{}' is no time; valid are 2027-03-31 and 2027-03-31T12:00:00Z", ends));
  }
  return token;
}

template <class Item>
absl::StatusOr<std::vector<Item>> ReadList(const YamlNode& root, std::string_view key,
                                           absl::StatusOr<Item> (*read)(const YamlNode&)) {
  std::vector<Item> items;
  const YamlNode* list = root.Find(key);
  if (list == nullptr || list->kind == YamlNode::Kind::kNull) return items;
  if (list->kind != YamlNode::Kind::kList) {
    return WrongAt(*list, fmt::format("{} must be a list: begin each with '- '", key));
  }
  for (const YamlNode& node : list->items) {
    ASSIGN_OR_RETURN(items.emplace_back(), read(node));
  }
  return items;
}

// `text` with `line` as the first item of its list of tokens, in the way in which lists are mostly written.
std::string WithTokenLine(std::string text, const std::string& line) {
  const std::string end = text.find("\r\n") == std::string::npos ? "\n" : "\r\n";
  if (!text.empty() && text.back() != '\n') text += end;
  size_t key = text.find("tokens:");
  while (key != std::string::npos && key > 0 && text[key - 1] != '\n' && text.substr(0, key) != "\xEF\xBB\xBF") {
    key = text.find("tokens:", key + 1);
  }
  if (key == std::string::npos) return fmt::format("{}tokens:{}  - {}{}", text, end, line, end);
  if (const size_t empty = text.find(" []", key); empty < text.find('\n', key)) text.erase(empty, 3);
  const size_t below = text.find('\n', key) + 1;
  std::string indent = "  ";
  for (const absl::string_view next : absl::StrSplit(absl::string_view(text).substr(below), '\n')) {
    const size_t first = next.find_first_not_of(" \r");
    if (first == absl::string_view::npos || next[first] == '#') continue;
    if (next[first] == '-') indent.assign(first, ' ');
    break;
  }
  return text.insert(below, fmt::format("{}- {}{}", indent, line, end));
}

}  // namespace

absl::StatusOr<std::string> ReadAccessFile(const std::string& path) {
  absl::StatusOr<std::string> text = ReadFile(path, kYamlBytesMax);
  if (text.ok()) return text;
  return absl::InvalidArgumentError(fmt::format("cannot read {}: {}", path, ToStd(text.status().message())));
}

absl::StatusOr<AccessPolicy> ParseAccessFile(std::string_view text, std::string_view file) {
  ASSIGN_OR_RETURN(const YamlNode root, ParseYaml(text, file));
  // An editor that saves in place leaves such a file for a moment.
  if (root.kind == YamlNode::Kind::kNull) {
    return absl::InvalidArgumentError(fmt::format("{} is empty; to allow nothing, write 'rules: []'", file));
  }
  RETURN_IF_ERROR(CheckKeys(root, "an access file", {"rules", "tokens"}, /*all_needed=*/false));
  ASSIGN_OR_RETURN(std::vector<AccessRule> rules, ReadList(root, "rules", ReadRule));
  ASSIGN_OR_RETURN(std::vector<KnownToken> tokens, ReadList(root, "tokens", ReadToken));
  std::set<std::string> hashes;
  for (size_t i = 0; i < tokens.size(); ++i) {
    if (!hashes.insert(tokens[i].hash).second) return WrongAt(root.Find("tokens")->items[i], "this token stands twice");
  }
  return AccessPolicy(std::move(rules), std::move(tokens));
}

absl::Status CheckTokenOwner(std::string_view who) {
  const bool plain = std::all_of(who.begin(), who.end(), [](char c) {
    const auto byte = static_cast<unsigned char>(c);
    return absl::ascii_isalnum(byte) || byte >= 0x80 || std::string_view("._-@+/").find(c) != std::string_view::npos;
  });
  if (who == kAnonymous) return absl::InvalidArgumentError("'anonymous' is who has no token; choose another name");
  if (plain && !who.empty() && who.size() <= kPrincipalMax) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("'{}' is no name of a principal; valid are 1 to {} bytes of letters, digits and . _ - @ + /", who,
                  kPrincipalMax));
}

std::string TokenLine(const KnownToken& token) {
  return fmt::format("{{who: {}, sha256: {}, ends: {}}}", QuoteYaml(token.who), token.hash,
                     absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", token.ends, absl::UTCTimeZone()));
}

absl::StatusOr<std::string> WithToken(std::string_view text, std::string_view file, const KnownToken& token) {
  size_t before = 0;
  ASSIGN_OR_RETURN(const YamlNode root, ParseYaml(text, file));
  if (root.kind != YamlNode::Kind::kNull) {
    ASSIGN_OR_RETURN(const AccessPolicy policy, ParseAccessFile(text, file));
    before = policy.tokens().size();
  }
  std::string longer = WithTokenLine(std::string(text), TokenLine(token));
  const absl::StatusOr<AccessPolicy> after = ParseAccessFile(longer, file);
  if (after.ok() && after->tokens().size() == before + 1) return longer;
  return absl::InvalidArgumentError(
      fmt::format("no line can be added to {}: save it as UTF-8, with 'tokens:' on a line of its own", file));
}

}  // namespace penstock
