#include "common/config/redaction.h"

#include <algorithm>
#include <array>
#include <string>

#include "absl/strings/ascii.h"

namespace penstock {
namespace {

bool IsSecretName(const std::string& key) {
  constexpr auto kSuffixes = std::to_array<std::string_view>(
      {"password", "passwd", "_pass", "secret", "token", "_key", "-key", "apikey", "credentials", "dsn"});
  const std::string name = absl::AsciiStrToLower(key);
  return name != "routing_key" && std::ranges::any_of(kSuffixes, [&](auto suffix) { return name.ends_with(suffix); });
}

void RedactRange(YamlNode& node, size_t begin = 0, size_t end = std::string::npos) {
  if (begin >= node.text.size()) return;
  node.text.replace(begin, end - begin, kRedactedValue);
  node.quoted = true;
}

size_t AuthorityStart(const std::string& url) {
  const size_t scheme = url.find("://");
  return scheme == std::string::npos ? 0 : scheme + 3;
}

// Keeps the scheme, host and port.
void RedactUrl(YamlNode& url) {
  const size_t authority = AuthorityStart(url.text);
  if (const size_t path = url.text.find_first_of("/?#", authority); path != std::string::npos)
    RedactRange(url, path + 1);
  if (const size_t at = url.text.rfind('@'); at != std::string::npos && at > authority) RedactRange(url, authority, at);
}

void RedactUrlPassword(YamlNode& node) {
  const size_t authority = AuthorityStart(node.text);
  const size_t colon = node.text.find(':', authority);
  const size_t at = node.text.rfind('@');
  if (authority != 0 && at != std::string::npos && colon < at) RedactRange(node, colon + 1, at);
}

void RedactPushOption(const std::string& name, YamlNode& value) {
  if (name == "url" || name == "proxy" || name == "allow") {
    RedactUrl(value);
    for (YamlNode& item : value.items) RedactUrl(item);
  } else if (name == "headers") {
    for (YamlEntry& header : value.entries) RedactRange(header.value);
  } else if (name == "token_command") {
    RedactRange(value);
    for (size_t i = 1; i < value.items.size(); ++i) RedactRange(value.items[i]);
  }
}

void RedactTree(YamlNode& node, std::string_view name) {
  RedactUrlPassword(node);
  for (YamlNode& item : node.items) RedactTree(item, "");
  for (YamlEntry& entry : node.entries) {
    if (name == "http") RedactPushOption(entry.key, entry.value);
    if (IsSecretName(entry.key) && name != "property_files") RedactRange(entry.value);
    RedactTree(entry.value, entry.key);
  }
}

}  // namespace

YamlNode RedactSecrets(YamlNode node) {
  RedactTree(node, "");
  return node;
}

const YamlNode* FindRedacted(const YamlNode& node) {
  for (const YamlNode& item : node.items) {
    if (const YamlNode* found = FindRedacted(item)) return found;
  }
  for (const YamlEntry& entry : node.entries) {
    if (const YamlNode* found = FindRedacted(entry.value)) return found;
  }
  return node.text.find(kRedactedValue) == std::string::npos ? nullptr : &node;
}

}  // namespace penstock
