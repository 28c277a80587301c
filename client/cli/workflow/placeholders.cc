#include "client/cli/workflow/placeholders.h"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string_view>

#include "client/cli/workflow/task_options.h"
#include "client/cli/workflow/yaml_document.h"
#include "common/status.h"
#include "common/workflow_sources.h"
#include "fmt/format.h"

namespace penstock::cli::workflow {
namespace {

using workflow_sources::IsWordCharacter;

bool IsOneOf(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::find(words.begin(), words.end(), word) != words.end();
}

struct Delimiters {
  std::string_view open;
  std::string_view close;
};

// GitHub Actions; Argo and Jinja; JSONata; shells; Tekton; format strings; JSONPath; variables.
constexpr Delimiters kDelimiters[] = {{"${{", "}}"}, {"{{", "}}"}, {"{%", "%}"}, {"${", "}"},
                                      {"$(", ")"},   {"{", "}"},   {"$.", ""},   {"$", ""}};

// Something that a template language would substitute, such as "{{ inputs.day }}".
struct Placeholder {
  std::string_view text;
  std::string_view open;
  std::string_view path;  // inputs.day
  std::string_view root;  // inputs
  bool whole_value = false;
  bool inside_word = false;  // as in Outer$Inner
};

std::optional<Placeholder> PlaceholderAt(std::string_view text, size_t at) {
  constexpr size_t kBytesMax = 256;
  const char before = at == 0 ? '"' : text[at - 1];
  if (before == '$' && text[at] == '$') return std::nullopt;
  const std::string_view rest = text.substr(at, kBytesMax);
  for (const auto& [open, close] : kDelimiters) {
    if (!rest.starts_with(open)) continue;
    const size_t begin = close.empty() ? open.size() : rest.find_first_not_of(" $.=-", open.size());
    if (begin >= rest.size() || !IsWordCharacter(rest[begin]) || absl::ascii_isdigit(rest[begin])) continue;
    size_t end = begin;
    while (end < rest.size() && IsWordCharacter(rest[end])) ++end;
    const std::string_view root = rest.substr(begin, end - begin);
    while (end < rest.size() && (IsWordCharacter(rest[end]) || rest[end] == '.' || rest[end] == '-')) ++end;
    while (!IsWordCharacter(rest[end - 1])) --end;
    const std::string_view path = rest.substr(begin, end - begin);
    end = rest.find(close, end);
    if (end == std::string_view::npos) continue;
    end += close.size();
    // Quotes delimit the values of a payload that is written as a JSON string.
    const bool whole_value = before == '"' && (at + end == text.size() || text[at + end] == '"');
    return Placeholder{rest.substr(0, end), open, path, root, whole_value, IsWordCharacter(before)};
  }
  return std::nullopt;
}

// Checks the value of one key of a step or workflow.
class PlaceholderCheck {
 public:
  PlaceholderCheck(const YamlNode& map, const YamlNode& steps, std::string_view key, std::vector<std::string>* warnings)
      : map_(map), steps_(steps), key_(key), warnings_(*warnings) {}

  // `field` is the key under which `node` appears.
  absl::Status Visit(const YamlNode& node, std::string_view field) {
    RETURN_IF_ERROR(Scan(node.text, node.Where(), field));
    for (const YamlNode& item : node.items) RETURN_IF_ERROR(Visit(item, field));
    for (const YamlEntry& entry : node.entries) {
      const std::string& value = entry.value.text;
      // The syntax of Step Functions.
      if (entry.key.ends_with(".$") && (value.starts_with('$') || value.starts_with("States.")))
        return ErrorAtKey(entry, Problem(entry.key));
      RETURN_IF_ERROR(Scan(entry.key, KeyPosition(entry), ""));
      RETURN_IF_ERROR(Visit(entry.value, entry.key));
    }
    return absl::OkStatus();
  }

 private:
  absl::Status Scan(std::string_view text, const std::string& position, std::string_view field) {
    for (size_t at = text.find_first_of("${"); at != std::string_view::npos; at = text.find_first_of("${", at + 1)) {
      const std::optional<Placeholder> found = PlaceholderAt(text, at);
      if (!found) continue;
      const bool mistake = RefersToWorkflow(*found, field) || (key_ != "payload" && IsMistakeInOption(*found));
      const bool doubtful = found->whole_value && !IsOneOf(found->open, {"$", "{"}) && !HandlerCanRender(*found);
      if (!mistake && !doubtful) continue;
      const std::string message = fmt::format("{}: {}", position, Problem(found->text));
      if (mistake) return absl::InvalidArgumentError(message);
      warnings_.push_back(message);
    }
    return absl::OkStatus();
  }

  // Whether the payload has a field for the placeholder.
  bool HandlerCanRender(const Placeholder& found) const {
    if (key_ != "payload") return false;
    const YamlNode* const inputs = map_.Find("inputs");
    if (inputs != nullptr && inputs->Find(found.root) != nullptr) return true;
    return !found.whole_value && map_.Find(key_)->Find(found.root) != nullptr;
  }

  // A payload may be a template or a script for its handler, so only names that a workflow engine defines count.
  bool RefersToWorkflow(const Placeholder& found, std::string_view field) const {
    const bool is_source = IsOneOf(found.root, {"input", "item", "error"});
    if (found.open == "$" && is_source) return true;
    if (found.open == "$.") return found.whole_value && (is_source || found.text.ends_with(fmt::format(".{}", field)));
    if (HandlerCanRender(found) || (found.open == "{" && key_ == "payload" && !found.whole_value)) return false;
    if (is_source) {
      return found.whole_value || found.root == "input" ||
             map_.Find(found.root == "item" ? "for_each" : "when") != nullptr;
    }
    const std::string_view first = found.path.substr(0, found.path.find('.'));
    const std::string_view members = found.path.substr(first.size());
    if (const YamlNode* const step = steps_.Find(first); step != nullptr && step != &map_) {
      if (found.whole_value || members.starts_with(".output") || members.starts_with(".result")) return true;
    }
    if (members.empty()) return found.open == "{{" && first == "ds";  // Airflow's date
    if (IsOneOf(first, {"inputs", "workflow", "github", "matrix", "secrets", "states", "dag_run"})) return true;
    // These words also occur in mail templates, as in {{ tasks.count }}.
    return IsOneOf(first, {"steps", "tasks", "needs", "jobs", "env", "vars", "params"}) &&
           (found.whole_value || found.open.starts_with('$') || members.find(".output") != std::string_view::npos ||
            members.find(".result") != std::string_view::npos);
  }

  // Nothing renders an option, but "$name" and "{name}" also occur in ordinary values.
  bool IsMistakeInOption(const Placeholder& found) const {
    if (found.open == "{") return key_ == "unique_key";
    if (found.open == "$") return !found.inside_word && IsOneOf(key_, {"unique_key", "key", "group"});
    return true;
  }

  std::string Remedy() const {
    const bool top_level = map_.Find("steps") != nullptr;
    if (key_ == "payload") {
      return top_level ? "pass the input on the command line"
                       : "pass values with input or inputs, as in inputs: {day: $input.day, rows: STEP}";
    }
    if (!top_level || IsOneOf(key_, {"name", "fail_fast", "payload_base64"}))
      return "write a fixed value, or compute it in a durable handler";
    std::string flag(key_);
    std::replace(flag.begin(), flag.end(), '_', '-');
    if (IsOneOf(key_, {"tags", "headers"})) flag.pop_back();
    return fmt::format("remove it and pass each run's value with --{}", flag);
  }

  std::string Problem(std::string_view text) const {
    // The broker rejects these in a key, and the other options have a syntax of their own.
    const bool reserved = workflow_sources::Mentions(text, "$input") || workflow_sources::Mentions(text, "$item");
    const bool can_be_literal = IsOneOf(key_, {"payload", "headers", "tags", "group", "signal"}) ||
                                (IsOneOf(key_, {"unique_key", "key"}) && !reserved);
    return fmt::format("{}: '{}' is not substituted here; {}{}", key_, text, Remedy(),
                       can_be_literal ? fmt::format("; to keep this text, add literal: [{}]", key_) : "");
  }

  const YamlNode& map_;
  const YamlNode& steps_;
  const std::string_view key_;
  std::vector<std::string>& warnings_;
};

}  // namespace

absl::Status CheckPlaceholders(const YamlNode& map, const YamlNode& steps, std::vector<std::string>* warnings) {
  google::protobuf::RepeatedPtrField<std::string> literal;
  for (const YamlEntry& entry : map.entries) {
    if (entry.key != "literal") continue;
    RETURN_IF_ERROR(ReadStrings(entry, &literal));
    for (const std::string& key : literal) {
      if (!IsOneOf(key, {"payload", "headers", "tags", "group", "signal", "unique_key", "key"}))
        return ErrorAt(entry.value,
                       "literal: expected a list of payload, headers, tags, group, signal, unique_key or key");
    }
  }
  for (const YamlEntry& entry : map.entries) {
    if (IsOneOf(entry.key,
                {"steps", "workflow", "input", "inputs", "for_each", "depends_on", "files_from", "output", "when"}) ||
        entry.key.starts_with("x-") || std::find(literal.begin(), literal.end(), entry.key) != literal.end())
      continue;
    RETURN_IF_ERROR(PlaceholderCheck(map, steps, entry.key, warnings).Visit(entry.value, entry.key));
  }
  return absl::OkStatus();
}

}  // namespace penstock::cli::workflow
