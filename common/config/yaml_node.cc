#include "common/config/yaml_node.h"

#include <algorithm>
#include <optional>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/input.h"
#include "common/status.h"
#include "fmt/format.h"
#include "yaml-cpp/eventhandler.h"
#include "yaml-cpp/exceptions.h"
#include "yaml-cpp/mark.h"
#include "yaml-cpp/parser.h"

namespace penstock {
namespace {

constexpr size_t kKeyBytesMax = 256;

// Makes the tree from the parser's events. Events carry marks, and let aliases and depth be refused before they cost
// anything. Refuses by YAML::ParserException, which ParseYaml catches.
class TreeBuilder : public YAML::EventHandler {
 public:
  explicit TreeBuilder(std::shared_ptr<const std::string> file) : file_(std::move(file)) {}

  YamlNode TakeRoot() { return std::move(root_); }

  void OnDocumentStart(const YAML::Mark& mark) override {
    if (++documents_ > 1) throw YAML::ParserException(mark, "a second YAML document starts here; only one is allowed");
  }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t) override {
    if (KeyIsDue()) throw YAML::ParserException(mark, "a key is missing");
    // Its mark is where the parser noticed that a value is missing.
    const int key_line = InMap() ? open_.back()->entries.back().line : mark.line + 1;
    Add(mark, YamlNode::Kind::kNull).line = key_line;
  }
  void OnAlias(const YAML::Mark& mark, YAML::anchor_t) override {
    throw YAML::ParserException(mark, "aliases are not supported; repeat the value");
  }
  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t, const std::string& value) override {
    RefuseTag(mark, tag);
    if (KeyIsDue()) return AddKey(mark, value);
    YamlNode& node = Add(mark, YamlNode::Kind::kScalar);
    node.text = value;
    node.quoted = tag == "!";
  }
  void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {
    RefuseTag(mark, tag);
    Open(mark, YamlNode::Kind::kList);
  }
  void OnSequenceEnd() override { open_.pop_back(); }
  void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t, YAML::EmitterStyle::value) override {
    RefuseTag(mark, tag);
    Open(mark, YamlNode::Kind::kMap);
  }
  void OnMapEnd() override { open_.pop_back(); }

 private:
  static void RefuseTag(const YAML::Mark& mark, const std::string& tag) {
    // "?" and "!" are what the parser gives plain and quoted values.
    if (!tag.empty() && tag != "?" && tag != "!") throw YAML::ParserException(mark, "tags are not supported: " + tag);
  }

  bool InMap() const { return !open_.empty() && open_.back()->kind == YamlNode::Kind::kMap; }
  // The last key of the map has its value: another key follows.
  bool KeyIsDue() const {
    return InMap() && (open_.back()->entries.empty() || open_.back()->entries.back().value.line > 0);
  }

  void AddKey(const YAML::Mark& mark, const std::string& key) {
    if (key.size() > kKeyBytesMax) {
      throw YAML::ParserException(mark, fmt::format("a key is longer than {} bytes", kKeyBytesMax));
    }
    std::vector<YamlEntry>& entries = open_.back()->entries;
    if (entries.size() >= kYamlEntriesMax) {
      throw YAML::ParserException(mark, fmt::format("more than {} keys", kYamlEntriesMax));
    }
    for (const YamlEntry& entry : entries) {
      if (entry.key == key) {
        throw YAML::ParserException(mark, fmt::format("duplicate key '{}'; first set on line {}", key, entry.line));
      }
    }
    entries.push_back({key, mark.line + 1, YamlNode()});
  }

  // A value, where it belongs in the tree.
  YamlNode& Add(const YAML::Mark& mark, YamlNode::Kind kind) {
    YamlNode& node = open_.empty() ? root_
                     : InMap()     ? open_.back()->entries.back().value
                                   : open_.back()->items.emplace_back();
    node.kind = kind;
    node.file = file_;
    node.line = mark.line + 1;
    return node;
  }

  void Open(const YAML::Mark& mark, YamlNode::Kind kind) {
    if (KeyIsDue()) throw YAML::ParserException(mark, "a key must be a string, not a list or a section");
    if (open_.size() >= kYamlDepthMax) {
      throw YAML::ParserException(mark, fmt::format("more than {} levels of nesting", kYamlDepthMax));
    }
    open_.push_back(&Add(mark, kind));
  }

  const std::shared_ptr<const std::string> file_;
  int documents_ = 0;
  YamlNode root_;
  std::vector<YamlNode*> open_;  // lists and maps that have not ended, each in the one before it
};

// What is not seen in an editor or comes along when a file is copied from a page, and what the parser misreads or names
// so that nobody finds it.
constexpr std::string_view kNoBreakSpace = "\xc2\xa0";

std::string_view TakeLine(std::string_view* text) {
  const size_t end = std::min(text->find_first_of("\r\n"), text->size());
  const std::string_view line = text->substr(0, end);
  const bool windows = text->substr(end).starts_with("\r\n");
  text->remove_prefix(std::min(end + (windows ? 2 : 1), text->size()));
  return line;
}

// What stands before the first word of a line: blanks, tabs, and the dashes of lists.
std::string_view MarginOf(std::string_view line) { return line.substr(0, line.find_first_not_of(" \t-")); }

// Whether a text of several lines begins behind this one: "key: |", "- >-  # comment".
bool BeginsText(std::string_view line) {
  line = line.substr(0, line.find(" #"));
  line = line.substr(0, line.find_last_not_of(" \t") + 1);
  const std::string_view sign = line.substr(line.find_last_of(" \t") + 1);
  const std::string_view before = line.substr(0, line.size() - sign.size());
  return (sign.starts_with('|') || sign.starts_with('>')) &&
         sign.find_first_not_of("+-0123456789", 1) == std::string_view::npos &&
         before.find_last_of(":-") == before.find_last_not_of(" \t");
}

// A slip that the parser would take for part of a word, with its line; nullopt: there is none.
std::optional<std::pair<int, std::string>> SlipBeforeParsing(std::string_view text) {
  if (text.find(kNoBreakSpace) == std::string_view::npos) return std::nullopt;
  // Lines that stand deeper belong to a text, which may hold anything.
  size_t text_above = std::string_view::npos;
  for (int number = 1; !text.empty(); ++number) {
    const std::string_view line = TakeLine(&text);
    const size_t indent = line.find_first_not_of(' ');
    if (indent > text_above) continue;
    const size_t margin = MarginOf(line).size();
    const std::string_view rest = line.substr(margin);
    text_above = std::string_view::npos;
    // Of "- key: |" the key counts.
    if (BeginsText(line)) text_above = rest.find(':') == std::string_view::npos ? indent : margin;
    // Elsewhere it may be part of a text.
    const size_t colon = rest.find_first_of(":#\"'");
    const bool after_key =
        colon != std::string_view::npos && rest[colon] == ':' && rest.substr(colon + 1).starts_with(kNoBreakSpace);
    if (rest.starts_with(kNoBreakSpace) || after_key) {
      return std::pair(number,
                       "found a non-breaking space, possibly copied from a web page; replace it with a regular space");
    }
  }
  return std::nullopt;
}

// The slip in the line of a parser's error that explains it, or empty.
std::string SlipBehindError(std::string_view text, int line) {
  for (int number = 1; number < line && !text.empty(); ++number) TakeLine(&text);
  const std::string_view wrong = TakeLine(&text);
  if (MarginOf(wrong).find('\t') != std::string_view::npos) {
    return "this line is indented with a tab; YAML requires spaces";
  }
  if (wrong.starts_with("```")) return "``` is a Markdown code fence, not YAML; delete the line";
  return "";
}

bool IsPlain(std::string_view text) {
  if (text.empty() || text == "~" || text == "null" || text == "Null" || text == "NULL") return false;
  auto safe = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '_' || c == '.' || c == '/' || c == '+' || c == '=' || c >= 0x80;
  };
  // '-' and ':' mean something at an edge or beside a space, but for a number's sign.
  if (text.size() > 1 && text[0] == '-' && text[1] >= '0' && text[1] <= '9') text.remove_prefix(1);
  bool edge = true;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    const bool inner = c == '-' || c == ':' || c == ' ';
    if (!safe(c) && !inner) return false;
    if (inner && (edge || i + 1 == text.size())) return false;
    edge = inner;
  }
  return true;
}

std::string InQuotes(std::string_view text) {
  std::string quoted = "\"";
  for (char c : text) {
    if (c == '"' || c == '\\') {
      quoted += '\\';
      quoted += c;
    } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) {
      quoted += fmt::format("\\x{:02x}", static_cast<unsigned>(static_cast<unsigned char>(c)));
    } else {
      quoted += c;
    }
  }
  return quoted + '"';
}

}  // namespace

const YamlNode* YamlNode::Find(std::string_view key) const {
  for (const YamlEntry& entry : entries) {
    if (entry.key == key) return &entry.value;
  }
  return nullptr;
}

std::string YamlNode::Where() const { return file == nullptr ? "" : fmt::format("{}:{}", *file, line); }

absl::StatusOr<YamlNode> ParseYaml(std::string_view text, std::string_view file) {
  if (text.size() > kYamlBytesMax) {
    return absl::InvalidArgumentError(fmt::format("{}: larger than {} bytes", file, kYamlBytesMax));
  }
  if (const auto slip = SlipBeforeParsing(text)) {
    return absl::InvalidArgumentError(fmt::format("{}:{}: {}", file, slip->first, slip->second));
  }
  std::string lines(text);
  // As old systems end lines, which the parser takes for part of a word.
  if (text.find('\n') == std::string_view::npos) std::replace(lines.begin(), lines.end(), '\r', '\n');
  std::istringstream input(lines);
  TreeBuilder builder(std::make_shared<const std::string>(file));
  try {
    YAML::Parser parser(input);
    while (parser.HandleNextDocument(builder)) {
    }
  } catch (const YAML::Exception& error) {
    if (error.mark.is_null()) return absl::InvalidArgumentError(fmt::format("{}: {}", file, error.msg));
    const std::string slip = SlipBehindError(text, error.mark.line + 1);
    return absl::InvalidArgumentError(
        fmt::format("{}:{}: {}", file, error.mark.line + 1, slip.empty() ? error.msg : slip));
  }
  return builder.TakeRoot();
}

absl::StatusOr<YamlNode> ReadYamlFile(const std::string& path) {
  const absl::StatusOr<std::string> text = ReadFile(path, kYamlBytesMax);
  if (!text.ok()) return Annotate(text.status(), path);
  return ParseYaml(*text, path);
}

std::string QuoteYaml(std::string_view text) { return IsPlain(text) ? std::string(text) : InQuotes(text); }

std::string EmitYaml(const YamlNode& node, int indent) {
  const std::string margin(static_cast<size_t>(indent), ' ');
  switch (node.kind) {
    case YamlNode::Kind::kNull:
      return margin + "null\n";
    case YamlNode::Kind::kScalar:
      return margin + (node.quoted ? InQuotes(node.text) : QuoteYaml(node.text)) + "\n";
    case YamlNode::Kind::kList: {
      if (node.items.empty()) return margin + "[]\n";
      std::string text;
      for (const YamlNode& item : node.items) {
        // The item's first line stands behind the dash.
        std::string lines = EmitYaml(item, indent + 2);
        lines[static_cast<size_t>(indent)] = '-';
        text += lines;
      }
      return text;
    }
    case YamlNode::Kind::kMap: {
      if (node.entries.empty()) return margin + "{}\n";
      std::string text;
      for (const YamlEntry& entry : node.entries) {
        const bool nested = !entry.value.items.empty() || !entry.value.entries.empty();
        text +=
            margin + QuoteYaml(entry.key) + (nested ? ":\n" : ": ") + EmitYaml(entry.value, nested ? indent + 2 : 0);
      }
      return text;
    }
  }
  return "";
}

}  // namespace penstock
