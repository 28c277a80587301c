#include "common/access/access_file.h"

#include <algorithm>
#include <initializer_list>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/access/yaml_fields.h"
#include "common/input.h"
#include "common/status.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock {
namespace {

constexpr size_t kPrincipalMax = 256;
constexpr size_t kHashDigits = 64;

using access_yaml::CheckKeys;
using access_yaml::TextsOf;
using access_yaml::WrongAt;

absl::StatusOr<AccessRule> ReadRule(const YamlNode& node) {
  RETURN_IF_ERROR(CheckKeys(node, "a rule", {"who", "queues", "rights"}, /*all_needed=*/true));
  AccessRule rule;
  rule.line = node.line;
  ASSIGN_OR_RETURN(rule.who, TextsOf(node, "who"));
  for (const std::string& who : rule.who) {
    if (who == kAnonymous || (who.starts_with(kCertificatePrefix) && who != kCertificatePrefix)) continue;
    const absl::Status named = IsOidcPrincipal(who) ? CheckOidcPrincipal(who) : CheckTokenOwner(who);
    if (!named.ok()) return WrongAt(node, ToStd(named.message()));
    if (IsOidcPrincipal(who) && who.find('*') != std::string::npos) {
      return WrongAt(node, "who does not support wildcards; name a group instead");
    }
  }
  ASSIGN_OR_RETURN(rule.queues, access_yaml::QueuePatternsOf(node));
  ASSIGN_OR_RETURN(const std::vector<std::string> rights, TextsOf(node, "rights"));
  for (const std::string& name : rights) {
    if (const std::optional<Right> right = ParseRight(name)) {
      rule.rights.Add(*right);
    } else if (name == "all") {
      rule.rights = Rights::All();
    } else {
      return WrongAt(node, fmt::format("unknown permission '{}'; expected one of submit, signal, {}, all", name,
                                       fmt::join(Rights::All().Names(), ", ")));
    }
  }
  return rule;
}

absl::StatusOr<KnownToken> ReadToken(const YamlNode& node) {
  RETURN_IF_ERROR(CheckKeys(node, "a token", {"who", "sha256", "ends"}, /*all_needed=*/true));
  KnownToken token = {node.Find("who")->text, absl::AsciiStrToLower(node.Find("sha256")->text), {}, node.line};
  if (const absl::Status named = CheckTokenOwner(token.who); !named.ok()) return WrongAt(node, ToStd(named.message()));
  // The message does not repeat the value, which may be a token that was pasted there.
  if (token.hash.size() != kHashDigits || token.hash.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return WrongAt(node, "sha256 must be 64 hexadecimal digits: the hash of the token, not the token");
  }
  const std::string& ends = node.Find("ends")->text;
  if ((!absl::ParseTime(absl::RFC3339_full, ends, &token.ends, nullptr) &&
       !absl::ParseTime("%Y-%m-%d", ends, &token.ends, nullptr)) ||
      token.ends < absl::UnixEpoch() || absl::ToCivilYear(token.ends, absl::UTCTimeZone()).year() > 9'999) {
    return WrongAt(
        node, fmt::format("ends: invalid time '{}'; expected a date such as 2027-03-31 or 2027-03-31T12:00:00Z", ends));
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
    return WrongAt(*list, fmt::format("{} must be a list: start each item with '- '", key));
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

// Removes the list item that contains line `number`: the line with its dash, and the lines indented below it.
std::string WithoutListItem(std::string_view text, int number) {
  std::vector<std::string> lines = absl::StrSplit(ToAbsl(text), '\n');
  const auto indent = [&](size_t line) { return lines[line].find_first_not_of(" \r"); };
  const auto starts_with = [&](size_t line, char c) {
    return indent(line) != std::string::npos && lines[line][indent(line)] == c;
  };
  size_t first = std::clamp<size_t>(number, 1, lines.size()) - 1;
  while (first > 0 && !starts_with(first, '-')) --first;
  size_t last = first;
  for (size_t line = first + 1; line < lines.size(); ++line) {
    if (indent(line) == std::string::npos || starts_with(line, '#')) continue;
    if (indent(line) <= indent(first)) break;
    last = line;
  }
  lines.erase(lines.begin() + first, lines.begin() + last + 1);
  return absl::StrJoin(lines, "\n");
}

// " (did you mean 'ann'? ...)" if one of `names` differs from `name` only in case.
std::string SuggestPrincipal(const std::string& name, const std::set<std::string>& names) {
  for (const std::string& other : names) {
    if (absl::EqualsIgnoreCase(name, other)) return fmt::format("; did you mean '{}'? Names are case-sensitive", other);
  }
  return "";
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
    return absl::InvalidArgumentError(fmt::format("{} is empty; to deny everything, write 'rules: []'", file));
  }
  RETURN_IF_ERROR(CheckKeys(root, "an access file", {"rules", "tokens", "issuers", "quotas"}, /*all_needed=*/false));
  ASSIGN_OR_RETURN(std::vector<AccessRule> rules, ReadList(root, "rules", ReadRule));
  ASSIGN_OR_RETURN(std::vector<KnownToken> tokens, ReadList(root, "tokens", ReadToken));
  std::set<std::string> hashes;
  for (size_t i = 0; i < tokens.size(); ++i) {
    if (!hashes.insert(tokens[i].hash).second) return WrongAt(root.Find("tokens")->items[i], "duplicate token");
  }
  ASSIGN_OR_RETURN(std::vector<Issuer> issuers, ReadIssuers(root.Find("issuers")));
  ASSIGN_OR_RETURN(std::vector<Quota> quotas, ReadQuotas(root.Find("quotas")));
  return AccessPolicy(std::move(rules), std::move(tokens), std::move(issuers), std::move(quotas));
}

absl::Status CheckTokenOwner(std::string_view who) {
  const bool plain = std::all_of(who.begin(), who.end(), [](char c) {
    const auto byte = static_cast<unsigned char>(c);
    return absl::ascii_isalnum(byte) || byte >= 0x80 || std::string_view("._-@+/").find(c) != std::string_view::npos;
  });
  if (who == kAnonymous)
    return absl::InvalidArgumentError("'anonymous' is reserved for callers without credentials; choose another name");
  if (plain && IsUtf8(who) && !who.empty() && who.size() <= kPrincipalMax) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("invalid principal name '{}'; expected 1 to {} bytes of letters, digits and . _ - @ + /",
                  absl::CHexEscape(ToAbsl(who.substr(0, kPrincipalMax))), kPrincipalMax));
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
      fmt::format("cannot add a token to {}: save it as UTF-8, with 'tokens:' on a line of its own", file));
}

absl::StatusOr<std::string> WithoutToken(std::string_view text, std::string_view file, const std::string& hash) {
  ASSIGN_OR_RETURN(const AccessPolicy before, ParseAccessFile(text, file));
  const KnownToken* token = before.FindToken(hash);
  if (token == nullptr) return absl::NotFoundError(fmt::format("the token is not in {}", file));
  std::string shorter = WithoutListItem(text, token->line);
  const absl::StatusOr<AccessPolicy> after = ParseAccessFile(shorter, file);
  if (after.ok() && after->FindToken(hash) == nullptr && after->tokens().size() + 1 == before.tokens().size() &&
      after->rules().size() == before.rules().size()) {
    return shorter;
  }
  return absl::InvalidArgumentError(
      fmt::format("{}:{}: cannot remove a token that is not a '- ' list item in a UTF-8 file; delete it in an editor",
                  file, token->line));
}

std::map<std::string, absl::Time> LastExpiries(const AccessPolicy& policy) {
  std::map<std::string, absl::Time> expiries;
  for (const KnownToken& token : policy.tokens()) {
    absl::Time& last = expiries.try_emplace(token.who, token.ends).first->second;
    last = std::max(last, token.ends);
  }
  return expiries;
}

std::vector<std::string> AccessWarnings(const AccessPolicy& policy, std::string_view file, bool has_proxy_users,
                                        absl::Time now) {
  std::vector<std::string> warnings;
  std::set<std::string> owners = {std::string(kAnonymous)};
  for (const KnownToken& token : policy.tokens()) owners.insert(token.who);
  std::set<std::string> named;
  for (const AccessRule& rule : policy.rules()) {
    for (const std::string& who : rule.who) {
      named.insert(who);
      if (IsOidcPrincipal(who)) {
        // Not an error, because removing an issuer must always take effect.
        if (policy.FindIssuer(IssuerNameOf(who)) != nullptr) continue;
        warnings.push_back(fmt::format("{}:{}: the rule names '{}', but there is no issuer '{}'", file, rule.line, who,
                                       IssuerNameOf(who)));
        continue;
      }
      if (owners.contains(who) || who.starts_with(kCertificatePrefix)) continue;
      const std::string suggestion = SuggestPrincipal(who, owners);
      if (has_proxy_users && suggestion.empty()) continue;
      warnings.push_back(
          fmt::format("{}:{}: the rule names '{}', who has no token{}", file, rule.line, who, suggestion));
    }
  }
  const std::map<std::string, absl::Time> expiries = LastExpiries(policy);
  for (const KnownToken& token : policy.tokens()) {
    if (!named.contains(token.who)) {
      warnings.push_back(fmt::format("{}:{}: the token belongs to '{}', who is not named in any rule{}", file,
                                     token.line, token.who, SuggestPrincipal(token.who, named)));
    } else if (token.ends <= now && token.ends == expiries.at(token.who)) {
      warnings.push_back(fmt::format("{}:{}: the last token of '{}' has expired", file, token.line, token.who));
    }
  }
  return warnings;
}

}  // namespace penstock
