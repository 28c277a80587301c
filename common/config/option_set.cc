#include "common/config/option_set.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <cstdlib>

#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/config/redaction.h"
#include "common/config/value_text.h"
#include "common/status.h"
#include "common/text.h"
#include "common/units.h"
#include "common/written_values.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr char kVariables[] = "PENSTOCK_";

[[noreturn]] void DieOfDeclaration(std::string_view path, std::string_view problem) {
  fmt::print(stderr, "invalid declaration of option {}: {}\n", path, problem);
  std::abort();
}

std::string_view LastPart(std::string_view path) { return path.substr(path.rfind('.') + 1); }

bool HasWord(const std::string& sentence, std::string_view word) {
  const std::string text = absl::AsciiStrToLower(sentence);
  const auto is_letter = [&](size_t i) { return i < text.size() && std::isalpha(static_cast<unsigned char>(text[i])); };
  for (size_t at = text.find(word); at != std::string::npos && !word.empty(); at = text.find(word, at + 1)) {
    if ((at == 0 || !is_letter(at - 1)) && !is_letter(at + word.size())) return true;
  }
  return false;
}

std::string DidYouMean(const std::string& meant) { return meant.empty() ? "" : "; did you mean " + meant + "?"; }

absl::Status OutOfBounds(std::string_view text, bool small, std::string_view valid) {
  return absl::InvalidArgumentError(fmt::format("'{}' is too {}; valid: {}", text, small ? "small" : "large", valid));
}

absl::StatusOr<int64_t> ReadInteger(std::string_view given) {
  const absl::StatusOr<uint64_t> count = ParseCount(given);
  const std::string text = count.ok() ? std::to_string(*count) : std::string(given);
  // What 64 bits cannot hold becomes the nearest number, which is out of bounds, too.
  char* end = nullptr;
  const int64_t number = std::strtoll(text.c_str(), &end, 10);
  if (!text.empty() && end == text.c_str() + text.size()) return number;
  return absl::InvalidArgumentError(fmt::format("'{}' is not an integer", given));
}

absl::StatusOr<double> ReadNumber(std::string_view text) {
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (end == text.data() + text.size() && error == std::errc() && std::isfinite(number)) return number;
  return absl::InvalidArgumentError(fmt::format("'{}' is not a number", text));
}

std::string PrintInteger(int64_t number) { return std::to_string(number); }
std::string PrintNumber(double number) { return fmt::format("{}", number); }

}  // namespace

std::string ConfigError::ToString() const {
  std::string text;
  if (!where.empty()) text += where + ": ";
  // A flag's name says the option already.
  if (!option.empty() && !where.starts_with("-")) text += option + ": ";
  return text + problem;
}

std::string ConfigErrors::ToString() const {
  return absl::StrJoin(errors_, "\n", [](std::string* out, const ConfigError& error) { *out += error.ToString(); });
}

std::string_view Option::type_name() const {
  // In the order of OptionType.
  constexpr std::string_view kNames[] = {"true|false", "integer", "number", "size",   "duration",
                                         "string",     "choice",  "list",   "section"};
  return kNames[static_cast<size_t>(type_)];
}

std::string Option::Yaml() const {
  if (type_ == OptionType::kSubtree) return "";
  if (list_ == nullptr) return QuoteYaml(Text());
  return "[" + absl::StrJoin(*list_, ", ", [](std::string* out, const std::string& item) { *out += QuoteYaml(item); }) +
         "]";
}

std::vector<std::string> Option::Split(const std::string& text) const {
  if (list_ == nullptr) return {text};
  std::vector<std::string> items = absl::StrSplit(text, ',');
  for (std::string& item : items) absl::StripAsciiWhitespace(&item);
  std::erase(items, "");
  return items;
}

void Option::Take(const std::vector<std::string>& texts, const std::string& where, const std::string& name,
                  ConfigErrors* errors) {
  if (list_ != nullptr) {
    *list_ = texts;
  } else if (const absl::Status status = set_(texts.back()); !status.ok()) {
    return errors->Add({where, name, std::string(status.message())});
  }
  origin_ = where;
}

// --- declarations ---

Option& OptionSet::Add(OptionText about, OptionType type, std::string valid, Setter set,
                       std::function<std::string()> print) {
  const std::string& path = about.path;
  if (about.what.empty()) DieOfDeclaration(path, "the description is missing");
  if (path.empty() || path.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_.") != std::string::npos) {
    DieOfDeclaration(path, "a path may contain only lowercase letters, digits, '_' and '.'");
  }
  if (IsSection(path)) DieOfDeclaration(path, "it is the section of another option");
  for (const Option& other : options_) {
    if (other.about_.path == path || path.starts_with(other.about_.path + ".")) {
      DieOfDeclaration(path, "it collides with " + other.about_.path);
    }
    if (about.letter != 0 && about.letter == other.about_.letter) {
      DieOfDeclaration(path, "its short flag is already used by " + other.about_.path);
    }
  }
  Option& option = options_.emplace_back();
  if (type != OptionType::kSubtree) {
    option.flag_ = "--" + absl::StrReplaceAll(path, {{"_", "-"}});
    option.env_ = kVariables + absl::AsciiStrToUpper(absl::StrReplaceAll(path, {{".", "__"}}));
  }
  option.about_ = std::move(about);
  option.type_ = type;
  option.valid_ = std::move(valid);
  option.set_ = std::move(set);
  option.print_ = std::move(print);
  option.default_text_ = option.Text();
  return option;
}

void OptionSet::Bool(OptionText about, bool* value) {
  Add(
      std::move(about), OptionType::kBool, "",
      [value](const std::string& given) {
        const std::string text = absl::AsciiStrToLower(given);
        const bool yes = text == "true" || text == "yes" || text == "on" || text == "1";
        if (!yes && text != "false" && text != "no" && text != "off" && text != "0") {
          return absl::InvalidArgumentError(fmt::format("invalid boolean '{}'; expected true or false", given));
        }
        *value = yes;
        return absl::OkStatus();
      },
      [value] { return *value ? "true" : "false"; });
}

template <class T>
void OptionSet::AddBounded(OptionText about, OptionType type, T min, T max, absl::StatusOr<T> (*read)(std::string_view),
                           std::string (*print)(T), std::function<void(T)> set, std::function<T()> get) {
  const std::string valid = print(min) + " to " + print(max);
  Add(
      std::move(about), type, valid,
      [=](const std::string& text) {
        const absl::StatusOr<T> value = read(text);
        if (!value.ok()) {
          // The others' messages have examples.
          const bool plain = type == OptionType::kInteger || type == OptionType::kNumber;
          return plain
                     ? absl::InvalidArgumentError(fmt::format("{}; valid: {}", ToStd(value.status().message()), valid))
                     : value.status();
        }
        if (*value < min || *value > max) return OutOfBounds(text, *value < min, valid);
        set(*value);
        return absl::OkStatus();
      },
      [print, get] { return print(get()); });
}

void OptionSet::AddInteger(OptionText about, int64_t min, int64_t max, std::function<void(int64_t)> set,
                           std::function<int64_t()> get) {
  AddBounded(std::move(about), OptionType::kInteger, min, max, ReadInteger, PrintInteger, std::move(set),
             std::move(get));
}

void OptionSet::Number(OptionText about, double* value, double min, double max) {
  AddBounded<double>(
      std::move(about), OptionType::kNumber, min, max, ReadNumber, PrintNumber,
      [value](double number) { *value = number; }, [value] { return *value; });
}

void OptionSet::Size(OptionText about, uint64_t* value, uint64_t min, uint64_t max) {
  AddBounded<uint64_t>(
      std::move(about), OptionType::kSize, min, max, ParseSize, ExactSize, [value](uint64_t size) { *value = size; },
      [value] { return *value; });
}

void OptionSet::Size(OptionText about, std::optional<uint64_t>* value, uint64_t min, uint64_t max, std::string word) {
  const std::string valid = fmt::format("{} or {} to {}", word, ExactSize(min), ExactSize(max));
  Add(
      std::move(about), OptionType::kSize, valid,
      [=](const std::string& text) {
        const absl::StatusOr<uint64_t> size = ParseSize(text);
        const bool is_word = absl::EqualsIgnoreCase(text, word);
        if (!is_word && !size.ok()) {
          return absl::InvalidArgumentError(fmt::format("{}, or {}", ToStd(size.status().message()), word));
        }
        if (!is_word && (*size < min || *size > max)) return OutOfBounds(text, *size < min, valid);
        *value = is_word ? std::nullopt : std::optional(*size);
        return absl::OkStatus();
      },
      [value, word] { return *value ? ExactSize(**value) : word; });
}

void OptionSet::Duration(OptionText about, absl::Duration* value, absl::Duration min, absl::Duration max) {
  AddBounded<absl::Duration>(
      std::move(about), OptionType::kDuration, min, max, ParseDuration, ExactDuration,
      [value](absl::Duration duration) { *value = duration; }, [value] { return *value; });
}

void OptionSet::Duration(OptionText about, int64_t* micros, absl::Duration min, absl::Duration max) {
  AddBounded<absl::Duration>(
      std::move(about), OptionType::kDuration, min, max, ParseDuration, ExactDuration,
      [micros](absl::Duration duration) { *micros = absl::ToInt64Microseconds(duration); },
      [micros] { return absl::Microseconds(*micros); });
}

void OptionSet::Text(OptionText about, std::string* value) {
  Add(
      std::move(about), OptionType::kText, "",
      [value](const std::string& text) {
        *value = text;
        return absl::OkStatus();
      },
      [value] { return *value; });
}

void OptionSet::Choice(OptionText about, std::string* value, std::vector<std::string> choices) {
  AddChoice(
      std::move(about), choices, [value, choices](size_t index) { *value = choices[index]; },
      [value] { return *value; });
}

void OptionSet::AddChoice(OptionText about, std::vector<std::string> choices, std::function<void(size_t)> set,
                          std::function<std::string()> get) {
  const std::string valid = absl::StrJoin(choices, ", ");
  Add(
      std::move(about), OptionType::kChoice, valid,
      [=](const std::string& text) {
        const auto found = std::find_if(choices.begin(), choices.end(), [&](const std::string& choice) {
          return absl::EqualsIgnoreCase(choice, text);
        });
        if (found == choices.end()) {
          return absl::InvalidArgumentError(fmt::format("'{}' is not one of {}", text, valid));
        }
        set(static_cast<size_t>(found - choices.begin()));
        return absl::OkStatus();
      },
      std::move(get));
}

void OptionSet::List(OptionText about, std::vector<std::string>* value) {
  Add(std::move(about), OptionType::kList, "", nullptr, [value] { return absl::StrJoin(*value, ","); }).list_ = value;
}

void OptionSet::Subtree(OptionText about, YamlNode* value) {
  Add(std::move(about), OptionType::kSubtree, "", nullptr, [] { return ""; }).subtree_ = value;
}

// --- values ---

Option* OptionSet::FindMutable(std::string_view path) {
  for (Option& option : options_) {
    if (option.about_.path == path) return &option;
  }
  return nullptr;
}

bool OptionSet::IsSection(const std::string& path) const {
  return std::any_of(options_.begin(), options_.end(),
                     [&](const Option& option) { return option.about_.path.starts_with(path + "."); });
}

void OptionSet::ReadYaml(const YamlNode& map, const std::string& prefix, ConfigErrors* errors) {
  if (map.kind == YamlNode::Kind::kNull) return;
  if (map.kind != YamlNode::Kind::kMap) {
    errors->Add({map.Where(), prefix, "expected options in the form 'name: value'"});
    return;
  }
  ReadMap(map, "", prefix.empty() ? "" : prefix + ".", errors);
}

void OptionSet::ReadMap(const YamlNode& map, const std::string& section, const std::string& prefix,
                        ConfigErrors* errors) {
  for (const YamlEntry& entry : map.entries) {
    const std::string path = section + entry.key;
    if (Option* option = FindMutable(path)) {
      ReadValue(entry.value, prefix + path, *option, errors);
    } else if (!IsSection(path)) {
      const std::string where = map.file == nullptr ? "" : fmt::format("{}:{}", *map.file, entry.line);
      errors->Add({where, prefix + path, "unknown option" + DidYouMean(NearestPath(path))});
    } else if (entry.value.kind == YamlNode::Kind::kMap) {
      ReadMap(entry.value, path + ".", prefix, errors);
    } else if (entry.value.kind != YamlNode::Kind::kNull) {  // a section may be empty
      errors->Add({entry.value.Where(), path, "is a section; indent its options below it"});
    }
  }
}

void OptionSet::ReadValue(const YamlNode& value, const std::string& name, Option& option, ConfigErrors* errors) {
  auto refuse = [&](std::string problem) { errors->Add({value.Where(), name, std::move(problem)}); };
  if (option.subtree_ != nullptr) {
    if (const YamlNode* redacted = FindRedacted(value)) {
      errors->Add({redacted->Where(), name, "--print-config has redacted this value; copy it from the original file"});
    }
    *option.subtree_ = value;
    option.origin_ = value.Where();
    return;
  }
  if (value.kind == YamlNode::Kind::kScalar) return option.Take(option.Split(value.text), value.Where(), name, errors);
  if (value.kind == YamlNode::Kind::kNull) {
    return refuse("has no value; set one (\"\" for an empty string), or delete the line to use the default");
  }
  if (option.list_ == nullptr) return refuse("expected a single value");
  if (value.kind != YamlNode::Kind::kList) return refuse("expected a list");
  std::vector<std::string> items;
  for (const YamlNode& item : value.items) {
    if (item.kind != YamlNode::Kind::kScalar) return refuse("each list item must be a single value");
    items.push_back(item.text);
  }
  option.Take(items, value.Where(), name, errors);
}

std::string OptionSet::NearestPath(const std::string& path) const {
  const std::string last(LastPart(path));
  std::vector<std::string> paths;
  std::vector<std::string> words;
  for (const Option& option : options_) {
    paths.push_back(option.about_.path);
    words.emplace_back(LastPart(paths.back()));
    // The right word in the wrong section is likelier than a slip of the pen.
    if (words.back() == last) return paths.back();
  }
  for (const auto& [section, what] : sections_) paths.push_back(section);
  // A section that is right makes none of its options nearer.
  const std::string section = path.substr(0, path.find('.') + 1);
  std::vector<std::string> beside;
  for (const std::string& known : paths) {
    if (!section.empty() && known.starts_with(section)) beside.push_back(known.substr(section.size()));
  }
  const std::string nearest = beside.empty() ? NearestOf(path, paths) : NearestOf(path.substr(section.size()), beside);
  if (!nearest.empty()) return beside.empty() ? nearest : section + nearest;
  // Another word for the same thing: grpc.port for grpc.address, which is "host:port", or max_payload for payload.
  for (const Option& option : options_) {
    const std::string& known = option.about_.path;
    if (!beside.empty() && !known.starts_with(section)) continue;
    // In max_payload, "max" does not refer to retention.max.
    const std::string_view noun =
        LastPart(known) == "max" ? std::string_view(known).substr(0, known.find('.')) : LastPart(known);
    if (HasWord(option.about_.what, last) || HasWord(last, noun)) return known;
  }
  // A section of no meaning, or none: look at the last word alone.
  const auto found = std::find(words.begin(), words.end(), NearestOf(last, words));
  return found == words.end() ? "" : paths[static_cast<size_t>(found - words.begin())];
}

std::string OptionSet::SuggestFlag(std::string_view flag) const {
  std::string path(flag.substr(std::min(flag.find_first_not_of('-'), flag.size())));
  std::replace(path.begin(), path.end(), '-', '_');
  const Option* const nearest = Find(NearestPath(absl::AsciiStrToLower(path)));
  return nearest == nullptr ? "" : DidYouMean(nearest->flag_);
}

void OptionSet::ReadEnvironment(const std::map<std::string, std::string>& environment, ConfigErrors* errors,
                                std::vector<std::string>* warnings) {
  for (Option& option : options_) {
    const auto found = environment.find(option.env_);
    if (option.env_.empty()) continue;
    if (found == environment.end()) {
      // The clients' PENSTOCK_TLS_* variables do have single underscores, and may be set beside a broker.
      const std::string misspelled = absl::StrReplaceAll(option.env_, {{"__", "_"}});
      if (environment.contains(misspelled) && !misspelled.starts_with("PENSTOCK_TLS_")) {
        warnings->push_back(fmt::format("{} is not a known option{}", misspelled, DidYouMean(option.env_)));
      }
      continue;
    }
    option.Take(option.Split(found->second), option.env_, option.about_.path, errors);
  }
  for (auto found = environment.lower_bound(kVariables);
       found != environment.end() && found->first.starts_with(kVariables); ++found) {
    // Without a section it may be anything, for instance what Kubernetes sets for a service named penstock.
    if (found->first.find("__") == std::string::npos) continue;
    // As the same word in a file would be looked for: what all variables begin with makes none of them nearer.
    const std::string path = absl::StrReplaceAll(
        absl::AsciiStrToLower(found->first.substr(std::string_view(kVariables).size())), {{"__", "."}});
    const Option* const known = Find(path);
    if (known != nullptr && known->env_ == found->first) continue;
    const Option* const nearest = Find(NearestPath(path));
    if (nearest != nullptr && !nearest->env_.empty()) {
      warnings->push_back(fmt::format("{} is not a known option{}", found->first, DidYouMean(nearest->env_)));
    } else if (sections_.contains(path.substr(0, path.find('.')))) {
      warnings->push_back(fmt::format("{} is not a known option", found->first));
    }
  }
}

void OptionSet::ReadFlag(const std::string& path, const std::vector<std::string>& values, ConfigErrors* errors) {
  Option* const option = FindMutable(path);
  if (option == nullptr || values.empty()) return;
  std::vector<std::string> texts;
  for (const std::string& value : values) {
    for (std::string& text : option->Split(value)) texts.push_back(std::move(text));
  }
  option->Take(texts, option->flag_, path, errors);
}

}  // namespace penstock
