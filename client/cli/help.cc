#include "client/cli/help.h"

#include <algorithm>
#include <numeric>
#include <ranges>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "client/cli/exit_code.h"
#include "client/cli/table.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::cli {
namespace {

// Where descriptions begin.
constexpr int kTextColumn = 28;
constexpr int kLineWidth = 100;

// "  names          text", the text broken into lines where need be.
std::string Entry(const std::string& names, const std::string& text) {
  const std::string front = "  " + names;
  // The text as if it stood alone, with room for what comes before it.
  std::string lines = Wrap(std::string(kTextColumn, ' ') + text, kLineWidth, kTextColumn) + '\n';
  return front.size() + 2 > kTextColumn ? front + '\n' + lines : lines.replace(0, front.size(), front);
}

std::string NamesAndType(const CLI::Option& option) {
  const std::string names =
      (option.get_snames().empty() ? "    " : "") + fmt::format("{}", fmt::join(NamesOf(option), ", "));
  return TakesValue(option) ? names + " " + option.get_type_name() : names;
}

std::string TextOf(const CLI::Option& option) {
  std::string text = option.get_description();
  if (!option.get_default_str().empty()) text += fmt::format(" [{}]", option.get_default_str());
  if (!option.get_envname().empty()) text += fmt::format(" ({})", option.get_envname());
  return text;
}

std::string Usage(const CLI::App& app, const std::string& name) {
  std::string usage = "Usage: " + name;
  if (!app.get_subcommands(nullptr).empty()) usage += " COMMAND";
  for (const CLI::Option* option : OptionsOf(app, /*positional=*/true)) {
    std::string argument = option->get_name(/*positional=*/true);
    if (option->get_items_expected_max() > 1) argument += "...";
    usage += option->get_required() ? " " + argument : " [" + argument + "]";
  }
  return usage + " [OPTIONS]\n";
}

class HelpFormatter : public CLI::FormatterBase {
 public:
  std::string make_help(const CLI::App* app, std::string name, CLI::AppFormatMode) const override {
    const bool is_root = app->get_parent() == nullptr;
    std::string help = app->get_description() + "\n";
    if (!app->get_footer().empty()) {
      help += "\nExamples:\n";
      for (const std::string& line : std::vector<std::string>(absl::StrSplit(app->get_footer(), '\n'))) {
        help += "  " + line + "\n";
      }
    }
    help += "\n" + Usage(*app, name);
    if (const auto positional = OptionsOf(*app, true); !positional.empty()) {
      help += "\n";
      for (const CLI::Option* option : positional) help += Entry(option->get_name(true), TextOf(*option));
    }
    if (const auto commands = app->get_subcommands(nullptr); !commands.empty()) {
      help += "\nCommands:\n";
      for (const CLI::App* command : commands) help += Entry(command->get_name(), command->get_description());
    }
    std::string options;
    for (const CLI::Option* option : OptionsOf(*app, false)) options += Entry(NamesAndType(*option), TextOf(*option));
    if (!options.empty())
      help += (is_root ? "\nGlobal options (environment variables in parentheses):\n" : "\nOptions:\n") + options;
    if (is_root) {
      help +=
          "\nJSON and YAML output contains every field of the API (penstock/v1/*.proto) under its proto name.\n"
          "64-bit integers and durations are strings, timestamps use RFC 3339, and bytes use Base64.\n"
          "Lists have the form {\"items\": [...], \"next_page_token\": \"...\"}.\n\n"
          "Exit codes:\n";
      help += kExitCodeHelp;
    } else {
      help += "\nFor global options, run: penstock --help\n";
    }
    return help;
  }
};

// Edits (insert, delete, replace, swap neighbours) between two words.
size_t Distance(const std::string& a, const std::string& b) {
  std::vector<size_t> before, last(b.size() + 1), row(b.size() + 1);
  std::iota(last.begin(), last.end(), size_t{0});
  for (size_t i = 1; i <= a.size(); ++i) {
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, last[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) row[j] = std::min(row[j], before[j - 2] + 1);
    }
    before = std::exchange(last, row);
  }
  return last[b.size()];
}

}  // namespace

std::shared_ptr<CLI::FormatterBase> MakeHelpFormatter() { return std::make_shared<HelpFormatter>(); }

bool TakesValue(const CLI::Option& option) { return option.get_items_expected_max() > 0; }

std::vector<std::string> NamesOf(const CLI::Option& option) {
  std::vector<std::string> names;
  for (const std::string& name : option.get_snames()) names.push_back("-" + name);
  for (const std::string& name : option.get_lnames()) names.push_back("--" + name);
  return names;
}

std::vector<const CLI::Option*> OptionsOf(const CLI::App& app, bool positional) {
  return app.get_options([&app, positional](const CLI::Option* option) {
    const bool is_inherited = app.get_parent() != nullptr && option == app.get_help_ptr();
    return option->get_positional() == positional && !option->get_group().empty() && !is_inherited;
  });
}

std::string PathOf(const CLI::App& app) {
  return app.get_parent() == nullptr ? "" : PathOf(*app.get_parent()) + " " + app.get_name();
}

std::string Nearest(const std::string& word, const std::vector<std::string>& candidates) {
  std::string nearest;
  size_t least = std::max<size_t>(word.find_first_not_of('-') == 0 ? word.size() / 2 : word.size() / 3, 1) + 1;
  for (const std::string& candidate : candidates) {
    const size_t distance = absl::StartsWith(candidate, word) ? 1 : Distance(word, candidate);
    if (distance >= least) continue;
    least = distance;
    nearest = candidate;
  }
  return nearest;
}

std::string CommandForSynonym(const CLI::App& group, std::string_view word) {
  // A word may have several rows. The first command that the group has is the one that is meant.
  static constexpr struct {
    std::string_view words;
    std::string_view command;
  } kSynonyms[] = {
      {"ls", "list"},
      {"show describe inspect info view", "get"},
      {"get describe inspect info view", "show"},
      {"log logs follow", "tail"},
      {"log logs tail", "task tail"},
      {"retry requeue replay", "redrive"},
      {"redrive requeue replay", "retry"},
      {"rm del remove", "delete"},
      {"rm del remove delete clear", "purge"},
      {"add new", "create"},
      {"edit set", "update"},
      {"kill abort revoke stop", "cancel"},
      {"suspend disable stop", "pause"},
      {"unpause enable", "resume"},
      {"trigger", "run"},
      {"add push send submit", "enqueue"},
      {"health info ps", "status"},
      {"dlq failed", "dead"},
      {"cron", "schedule"},
      {"job jobs", "task"},
  };
  for (const auto& [words, command] : kSynonyms) {
    const auto is_word = [word](const auto& each) { return std::string_view(each) == word; };
    const auto is_command = [name = command.substr(0, command.find(' '))](const CLI::App* each) {
      return each->get_name() == name;
    };
    if (std::ranges::any_of(std::views::split(words, ' '), is_word) && !group.get_subcommands(is_command).empty()) {
      return std::string(command);
    }
  }
  return "";
}

}  // namespace penstock::cli
