#include "common/config/yaml_node.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/input.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "fmt/format.h"
#include "yaml-cpp/eventhandler.h"
#include "yaml-cpp/exceptions.h"
#include "yaml-cpp/mark.h"
#include "yaml-cpp/parser.h"

namespace penstock {
namespace {

constexpr size_t kKeyBytesMax = 256;
// The total of all copies made for anchors and aliases.
constexpr size_t kCopiedNodesMax = 200'000;
constexpr size_t kCopiedBytesMax = 4 << 20;

std::string PositionText(std::string_view file, int line, int column) {
  return column == 0 ? fmt::format("{}:{}", file, line) : fmt::format("{}:{}:{}", file, line, column);
}

// Makes the tree from the parser's events. Events carry marks, and let aliases and depth be refused before they cost
// anything. Refuses by YAML::ParserException, which ParseYaml catches.
class TreeBuilder : public YAML::EventHandler {
 public:
  TreeBuilder(std::string_view text, std::string_view file, const YamlOptions& options)
      : file_(std::make_shared<const std::string>(file)), options_(options) {
    for (size_t i = 0; options.columns && i < text.size(); ++i) {
      if ((text[i] & 0xc0) == 0x80) continuation_bytes_.push_back(static_cast<int>(i));
    }
  }

  // The parser counts bytes, but editors count characters.
  int ColumnOf(const YAML::Mark& mark) const {
    if (!options_.columns) return 0;
    const auto at = [this](int offset) {
      return std::lower_bound(continuation_bytes_.begin(), continuation_bytes_.end(), offset);
    };
    return mark.column + 1 - static_cast<int>(at(mark.pos) - at(mark.pos - mark.column));
  }
  const YAML::Mark& last_key() const { return last_key_; }

  YamlNode TakeRoot() { return std::move(root_); }

  void OnDocumentStart(const YAML::Mark& mark) override {
    if (++documents_ > 1) throw YAML::ParserException(mark, "a second YAML document starts here; only one is allowed");
  }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    if (KeyIsDue()) throw YAML::ParserException(mark, "a key is missing");
    // Its mark is where the parser noticed that a value is missing.
    Remember(mark, anchor, Add(InMap() ? last_key_ : mark, YamlNode::Kind::kNull));
  }
  void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    if (!options_.aliases) throw YAML::ParserException(mark, "aliases are not supported; repeat the value");
    if (KeyIsDue()) throw YAML::ParserException(mark, "an alias cannot be a key");
    const auto found = anchors_.find(anchor);
    if (found == anchors_.end())
      throw YAML::ParserException(mark, "an alias cannot refer to a key, or to a value that contains it");
    CountCopy(mark, found->second, open_.size());
    Add(mark, found->second.kind) = found->second;
  }
  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                const std::string& value) override {
    RefuseTag(mark, tag);
    if (KeyIsDue() && options_.aliases && value == "<<" && tag != "!") starts_.back().merge_key = mark;
    if (KeyIsDue()) return AddKey(mark, value);
    YamlNode& node = Add(mark, YamlNode::Kind::kScalar);
    node.text = value;
    node.quoted = tag == "!";
    Remember(mark, anchor, node);
  }
  void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                       YAML::EmitterStyle::value) override {
    RefuseTag(mark, tag);
    Open(mark, anchor, YamlNode::Kind::kList);
  }
  void OnSequenceEnd() override { Close(); }
  void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                  YAML::EmitterStyle::value) override {
    RefuseTag(mark, tag);
    Open(mark, anchor, YamlNode::Kind::kMap);
  }
  void OnMapEnd() override { Close(); }

 private:
  struct Start {
    YAML::Mark mark;
    YAML::anchor_t anchor;
    std::optional<YAML::Mark> merge_key;
  };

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
    entries.push_back({key, mark.line + 1, YamlNode(), ColumnOf(mark)});
    last_key_ = mark;
  }

  // A value, where it belongs in the tree.
  YamlNode& Add(const YAML::Mark& mark, YamlNode::Kind kind) {
    YamlNode& node = open_.empty() ? root_
                     : InMap()     ? open_.back()->entries.back().value
                                   : open_.back()->items.emplace_back();
    node.kind = kind;
    node.file = file_;
    node.line = mark.line + 1;
    node.column = ColumnOf(mark);
    return node;
  }

  void Open(const YAML::Mark& mark, YAML::anchor_t anchor, YamlNode::Kind kind) {
    if (KeyIsDue()) throw YAML::ParserException(mark, "a key must be a string, not a list or a section");
    CheckDepth(mark, open_.size() + 1);
    open_.push_back(&Add(mark, kind));
    starts_.push_back({mark, anchor, std::nullopt});
  }

  void Close() {
    const Start& start = starts_.back();
    if (start.merge_key) Merge(*start.merge_key, &open_.back()->entries);
    Remember(start.mark, start.anchor, *open_.back());
    open_.pop_back();
    starts_.pop_back();
  }

  void CheckDepth(const YAML::Mark& mark, size_t depth) const {
    if (depth > options_.depth_max) {
      throw YAML::ParserException(mark, fmt::format("more than {} levels of nesting", options_.depth_max));
    }
  }

  void Remember(const YAML::Mark& mark, YAML::anchor_t anchor, const YamlNode& node) {
    if (!options_.aliases || anchor == YAML::NullAnchor) return;
    CountCopy(mark, node, 0);
    anchors_[anchor] = node;
  }

  void CountCopy(const YAML::Mark& mark, const YamlNode& node, size_t depth) {
    CheckDepth(mark, depth);
    copied_bytes_ += node.text.size();
    if (++copied_nodes_ > kCopiedNodesMax || copied_bytes_ > kCopiedBytesMax) {
      throw YAML::ParserException(mark, fmt::format("anchors and aliases expand to more than {} values or {} MiB",
                                                    kCopiedNodesMax, kCopiedBytesMax >> 20));
    }
    for (const YamlNode& item : node.items) CountCopy(mark, item, depth + 1);
    for (const YamlEntry& entry : node.entries) {
      copied_bytes_ += entry.key.size();
      CountCopy(mark, entry.value, depth + 1);
    }
  }

  // Replaces the key << with the entries that it names. The map's own keys win, then those of earlier sources.
  static void Merge(const YAML::Mark& mark, std::vector<YamlEntry>* entries) {
    std::set<std::string> keys;
    for (const YamlEntry& entry : *entries) keys.insert(entry.key);
    const auto merge = [&](YamlNode& source) {
      if (source.kind != YamlNode::Kind::kMap)
        throw YAML::ParserException(mark, "<< requires a mapping or a list of mappings");
      for (YamlEntry& entry : source.entries) {
        if (keys.insert(entry.key).second) entries->push_back(std::move(entry));
      }
    };
    for (YamlEntry& entry : std::exchange(*entries, {})) {
      if (entry.key != "<<") {
        entries->push_back(std::move(entry));
      } else if (entry.value.kind == YamlNode::Kind::kList) {
        for (YamlNode& source : entry.value.items) merge(source);
      } else {
        merge(entry.value);
      }
    }
  }

  const std::shared_ptr<const std::string> file_;
  const YamlOptions options_;
  std::vector<int> continuation_bytes_;  // their offsets in the UTF-8 text
  std::map<YAML::anchor_t, YamlNode> anchors_;
  size_t copied_nodes_ = 0;
  size_t copied_bytes_ = 0;
  YAML::Mark last_key_;
  int documents_ = 0;
  YamlNode root_;
  std::vector<YamlNode*> open_;  // lists and maps that have not ended, each in the one before it
  std::vector<Start> starts_;    // one for each of open_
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

// JSON writers escape an emoji as a surrogate pair, which yaml-cpp rejects.
std::string DecodeSurrogatePairs(std::string_view json) {
  constexpr size_t kEscapeBytes = 6;
  std::string decoded;
  for (size_t at = json.find('\\'); at != std::string_view::npos; at = json.find('\\')) {
    const std::string_view pair = json.substr(at, 2 * kEscapeBytes);
    const bool is_pair = pair.starts_with("\\u") && api_json::HasUnpairedSurrogate(pair.substr(0, kEscapeBytes)) &&
                         !api_json::HasUnpairedSurrogate(pair);
    decoded += json.substr(0, is_pair ? at : at + 2);
    if (is_pair) decoded += api_json::Unquote(fmt::format("\"{}\"", pair));
    json.remove_prefix(at + (is_pair ? pair.size() : 2));
  }
  return decoded.append(json);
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

std::string YamlNode::Where() const { return file == nullptr ? "" : PositionText(*file, line, column); }

absl::StatusOr<YamlNode> ParseYaml(std::string_view text, std::string_view file, const YamlOptions& options) {
  if (text.size() > kYamlBytesMax) {
    return absl::InvalidArgumentError(fmt::format("{}: larger than {} bytes", file, kYamlBytesMax));
  }
  if (const auto slip = SlipBeforeParsing(text)) {
    return absl::InvalidArgumentError(
        fmt::format("{}: {}", PositionText(file, slip->first, options.columns ? 1 : 0), slip->second));
  }
  const bool is_json = api_json::IsValid(api_json::WithoutByteOrderMark(text));
  std::string lines = is_json ? DecodeSurrogatePairs(text) : std::string(text);
  // As old systems end lines, which the parser takes for part of a word.
  if (text.find('\n') == std::string_view::npos) std::replace(lines.begin(), lines.end(), '\r', '\n');
  // yaml-cpp accepts an unclosed quote if the last line is blank, so a comment takes the place of that line.
  const size_t last = lines.find_last_not_of(" \t");
  const bool is_utf16 = lines.find('\0') != std::string::npos;
  if (!is_utf16 && last != std::string::npos && lines[last] == '\n') lines.replace(last + 1, std::string::npos, "#");
  std::istringstream input(lines);
  TreeBuilder builder(lines, file, options);
  const auto error_at = [&](const YAML::Mark& mark, std::string_view problem) {
    return absl::InvalidArgumentError(
        fmt::format("{}: {}", PositionText(file, mark.line + 1, builder.ColumnOf(mark)), problem));
  };
  try {
    YAML::Parser parser(input);
    while (parser.HandleNextDocument(builder)) {
    }
  } catch (const YAML::Exception& error) {
    if (error.mark.is_null()) return absl::InvalidArgumentError(fmt::format("{}: {}", file, error.msg));
    if (error.msg == YAML::ErrorMsg::EOF_IN_SCALAR)
      return error_at(builder.last_key(), "a quote after this key is never closed");
    const std::string slip = SlipBehindError(text, error.mark.line + 1);
    return error_at(error.mark, slip.empty() ? error.msg : slip);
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
