#include "common/access/yaml_fields.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::access_yaml {
namespace {

bool IsQueuePattern(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("._:-/*").find(c) != std::string_view::npos;
  });
}

}  // namespace

absl::Status WrongAt(const YamlNode& node, std::string_view problem) {
  return absl::InvalidArgumentError(fmt::format("{}: {}", node.Where(), problem));
}

absl::Status CheckKeys(const YamlNode& node, std::string_view what, std::initializer_list<std::string_view> keys,
                       bool all_needed) {
  if (node.kind != YamlNode::Kind::kMap) {
    return WrongAt(node, fmt::format("{} must have the keys {}", what, fmt::join(keys, ", ")));
  }
  for (const YamlEntry& entry : node.entries) {
    if (std::find(keys.begin(), keys.end(), entry.key) != keys.end()) continue;
    return absl::InvalidArgumentError(fmt::format("{}:{}: unknown key '{}' in {}; expected one of {}", *node.file,
                                                  entry.line, entry.key, what, fmt::join(keys, ", ")));
  }
  for (const std::string_view key : keys) {
    const YamlNode* value = node.Find(key);
    const bool missing = value == nullptr || value->kind == YamlNode::Kind::kNull;
    if (all_needed && missing) return WrongAt(node, fmt::format("{} requires the key '{}'", what, key));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> TextsOf(const YamlNode& map, std::string_view key) {
  const YamlNode& node = *map.Find(key);
  std::vector<std::string> texts;
  if (node.kind == YamlNode::Kind::kScalar) texts = absl::StrSplit(node.text, ',');
  for (const YamlNode& item : node.items) {
    if (item.kind != YamlNode::Kind::kScalar) {
      return WrongAt(item, fmt::format("{}: each item must be a string; put it in quotes", key));
    }
    texts.push_back(item.text);
  }
  for (std::string& text : texts) absl::StripAsciiWhitespace(&text);
  if (texts.empty() || std::count(texts.begin(), texts.end(), "") > 0) {
    return WrongAt(node, fmt::format("{} must be a list of one or more non-empty strings", key));
  }
  return texts;
}

absl::StatusOr<std::vector<std::string>> QueuePatternsOf(const YamlNode& node) {
  ASSIGN_OR_RETURN(std::vector<std::string> patterns, TextsOf(node, "queues"));
  for (const std::string& pattern : patterns) {
    if (IsQueuePattern(pattern)) continue;
    return WrongAt(node,
                   fmt::format("invalid queue pattern '{}'; use A-Z a-z 0-9 . _ : - / and the wildcard *", pattern));
  }
  return patterns;
}

}  // namespace penstock::access_yaml
