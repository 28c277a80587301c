#include "client/cli/field_errors.h"

#include <string_view>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/status_details.h"

namespace penstock::cli {
namespace {

// How deep a request nests the message that options fill, as in "queue.settings".
constexpr int kMaxWrapperDepth = 2;

bool IsBoundTo(CLI::Option& option, const std::string& field) {
  try {
    return option.get_validator(field) != nullptr;
  } catch (const CLI::OptionNotFound&) {
    return false;
  }
}

// "--max-backoff" for "max_backoff"; empty if the command has no such option.
std::string OptionNamedAfter(const CLI::App& command, std::string_view field) {
  const std::string name = "--" + absl::StrReplaceAll(std::string(field), {{"_", "-"}});
  return command.get_option_no_throw(name) != nullptr ? name : "";
}

// Empty if there is none.
std::string OptionOfField(CLI::App& command, std::string path) {
  if (path.ends_with(']')) path.erase(path.rfind('['));
  if (path.empty() || path.contains('[')) return "";  // within a list of tasks or steps
  // The client library validates some options under its own names.
  path = absl::StrReplaceAll(path, {{"backoff_", "retry_policy."}, {"unique_conflict", "unique_key.conflict"}});
  for (int depth = 0; depth <= kMaxWrapperDepth; ++depth) {
    for (CLI::Option* option : command.get_options()) {
      if (IsBoundTo(*option, path)) return option->get_name();
    }
    const size_t dot = path.find('.');
    if (dot == std::string::npos) return OptionNamedAfter(command, path);
    path.erase(0, dot + 1);
  }
  return "";
}

// Replaces other fields that the text mentions, as in "must not be shorter than open_for".
std::string ReplaceFieldWords(const CLI::App& command, const std::string& text) {
  std::vector<std::string> words = absl::StrSplit(text, ' ');
  for (std::string& word : words) {
    const std::string field = word.substr(0, word.find_first_of(",;"));
    const std::string option = field.contains('_') ? OptionNamedAfter(command, field) : "";
    if (!option.empty()) word.replace(0, field.size(), option);
  }
  return absl::StrJoin(words, " ");
}

}  // namespace

// A validator's name is the only place where CLI11 lets an option carry data. This validator accepts every value.
CLI::Option* BindField(CLI::Option* option, const std::string& field) {
  return option->check(CLI::Validator().name(field));
}

std::string MessageWithOptions(const absl::Status& status, CLI::App& command) {
  std::string message(status.message());
  const std::string field = FieldOf(status);
  const std::string option = OptionOfField(command, field);
  const size_t start = message.find(field + ": ");
  if (option.empty() || start == std::string::npos) return message;
  return message.substr(0, start) + option + ReplaceFieldWords(command, message.substr(start + field.size()));
}

}  // namespace penstock::cli
