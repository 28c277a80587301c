#include "common/config/loader.h"

#include <unistd.h>

#include <algorithm>
#include <ostream>

#include "CLI/CLI.hpp"
#include "absl/strings/str_split.h"
#include "common/config/empty_values.h"
#include "common/config/render.h"
#include "common/config/value_text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr char kProgramGroup[] = "Program";

std::string HelpLine(const Option& option) {
  std::string text = option.about().what;
  text += fmt::format(" Default: {}", option.default_text().empty() ? "none" : option.default_text());
  if (!option.valid().empty()) text += fmt::format("; valid: {}", option.valid());
  return text + ".";
}

// `type`: of its value, which stays text here; empty: it has none.
CLI::Option* AddFlag(CLI::App& app, const std::string& names, std::string_view type, const std::string& what,
                     const std::string& group) {
  // Of CLI11's many overloads, the ones without a variable.
  CLI::Option* const flag =
      type.empty() ? app.add_flag(names, what) : app.add_option(names, what)->type_name(std::string(type));
  return flag->multi_option_policy(CLI::MultiOptionPolicy::TakeLast)->group(group);
}

using OptionFlags = std::vector<std::pair<const Option*, CLI::Option*>>;

// Declares either the main options or the others as flags. OptionSet reads their values, as from every other source.
void AddFlags(const ProgramText& program, const OptionSet& options, bool main, CLI::App& app, OptionFlags* flags) {
  for (const Option& option : options.options()) {
    const std::string& path = option.about().path;
    if (option.flag().empty() || std::ranges::contains(program.main_options, path) != main) continue;
    std::string names = option.flag();
    if (option.about().letter != 0) names = fmt::format("-{},{}", option.about().letter, names);
    const std::string section = path.contains('.') ? path.substr(0, path.find('.')) : "General";
    CLI::Option* const flag = AddFlag(app, names, option.type() == OptionType::kBool ? "" : option.type_name(),
                                      HelpLine(option), main ? "Main options" : section);
    if (option.type() == OptionType::kList) flag->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
    flags->emplace_back(&option, flag);
  }
}

std::string Help(const ProgramText& program, CLI::App& app) {
  app.get_formatter()->column_width(40);
  std::string text = app.help();
  text +=
      "\nPrecedence: flags, then environment variables, then the file, then defaults. For example, set "
      "limits.error_text with the flag\n"
      "--limits.error-text, the variable PENSTOCK_LIMITS__ERROR_TEXT, or error_text under limits: in the file.\n";
  if (!program.examples.empty()) text += "\nExamples:\n" + program.examples + "\n";
  return text;
}

// "; did you mean --limits.payload?" or empty.
std::string SuggestFlag(const CLI::App& app, const OptionSet& options, const std::string& name) {
  std::vector<std::string> own;
  for (const CLI::Option* option : app.get_options()) {
    if (option->get_group() != kProgramGroup) continue;
    for (const std::string& word : option->get_lnames()) own.push_back("--" + word);
  }
  const std::string nearest = NearestOf(name, own);
  return nearest.empty() ? options.SuggestFlag(name) : "; did you mean " + nearest + "?";
}

void ReportExtras(const CLI::App& app, const OptionSet& options, ConfigErrors* errors) {
  bool after_flag = false;
  for (const std::string& extra : app.remaining()) {
    if (extra.starts_with("-") && extra != "-" && extra != "--") {
      const std::string name = extra.substr(0, extra.find('='));
      errors->Add({name, "", "unknown flag" + SuggestFlag(app, options, name)});
      after_flag = name.size() == extra.size();
    } else {
      // What follows an unknown flag is most likely its value.
      if (!after_flag) errors->Add({"", "", fmt::format("unexpected argument '{}'", extra)});
      after_flag = false;
    }
  }
}

bool Names(const ConfigError& error, const std::string& path) {
  return error.option == path || error.problem.find(path) != std::string::npos;
}

// Adds what `found` says of options that were read: not of those that `errors` names as wrong, or as probably meant.
void AddContradictions(const ConfigErrors& found, const OptionSet& options, ConfigErrors* errors) {
  const std::vector<ConfigError> unread = errors->errors();
  for (ConfigError error : found.errors()) {
    const bool doubtful = std::any_of(options.options().begin(), options.options().end(), [&](const Option& option) {
      const std::string& path = option.about().path;
      return Names(error, path) &&
             std::any_of(unread.begin(), unread.end(), [&](const ConfigError& other) { return Names(other, path); });
    });
    if (doubtful) continue;
    const Option* const option = options.Find(error.option);
    if (error.where.empty() && option != nullptr && option->origin() != Option::kDefault) {
      error.where = option->origin();
    }
    errors->Add(std::move(error));
  }
}

}  // namespace

Environment ReadEnvironment() {
  Environment environment;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    environment.insert(std::pair<std::string, std::string>(absl::StrSplit(*entry, absl::MaxSplits('=', 1))));
  }
  return environment;
}

std::optional<int> LoadOptions(const ProgramText& program, int argc, const char* const* argv,
                               const Environment& environment, const ValidateOptions& validate, OptionSet* options,
                               std::ostream& out, std::ostream& err) {
  const auto variable = environment.find("PENSTOCK_CONFIG");
  std::string file = variable == environment.end() ? "" : variable->second;
  bool check = false, print = false, version = false, help = false;
  std::vector<ProgramFlag> program_flags = {
      {"-c,--config", "FILE", "Read options from this YAML file (or set PENSTOCK_CONFIG).", nullptr, &file},
      {"--check-config", "", "Validate the configuration, report all errors, and exit.", &check},
      {"--print-config", "", "Print the effective values and their sources, and exit.", &print},
      {"-V,--version", "", "Print the version and exit.", &version},
      {"-h,--help", "", "Print this help and exit.", &help}};
  program_flags.insert(program_flags.end(), program.flags.begin(), program.flags.end());
  CLI::App app(program.what, program.name);
  app.allow_extras();
  app.set_help_flag();
  OptionFlags flags;
  AddFlags(program, *options, /*main=*/true, app, &flags);
  std::vector<CLI::Option*> given;
  for (const ProgramFlag& flag : program_flags) {
    given.push_back(AddFlag(app, flag.names, flag.type, flag.what, kProgramGroup));
  }
  AddFlags(program, *options, /*main=*/false, app, &flags);
  ConfigErrors errors;
  // CLI11 takes the words from the back.
  std::vector<std::string> words =
      SplitEmptyValues(app, std::vector<std::string>(argv + std::min(argc, 1), argv + argc));
  std::reverse(words.begin(), words.end());
  try {
    app.parse(words);
  } catch (const CLI::ParseError& error) {
    errors.Add({"", "", error.what()});
  }
  for (size_t i = 0; i < given.size(); ++i) {
    if (given[i]->count() == 0) continue;
    if (program_flags[i].set != nullptr) *program_flags[i].set = true;
    if (program_flags[i].value != nullptr) *program_flags[i].value = given[i]->results().back();
  }
  if (help) {
    out << Help(program, app);
    return 0;
  }
  if (version) {
    out << program.name << " " << program.version << "\n";
    return 0;
  }

  ReportExtras(app, *options, &errors);
  // From here on an error is about one option, and the others say what they should.
  bool readable = errors.empty();
  if (!file.empty()) {
    const absl::StatusOr<YamlNode> root = ReadYamlFile(file);
    if (root.ok()) {
      options->ReadYaml(*root, "", &errors);
    } else {
      errors.Add({"", "", std::string(root.status().message())});
      readable = false;
    }
  }
  std::vector<std::string> warnings;
  options->ReadEnvironment(environment, &errors, &warnings);
  for (const auto& [option, flag] : flags) {
    if (flag->count() > 0) options->ReadFlag(option->about().path, flag->results(), &errors);
  }
  if (readable && validate) AddContradictions(validate(), *options, &errors);
  if (errors.empty() && program.warnings != nullptr) {
    for (std::string& warning : program.warnings()) warnings.push_back(std::move(warning));
  }

  for (const std::string& warning : warnings) err << program.name << ": warning: " << warning << "\n";
  for (const ConfigError& error : errors.errors()) err << program.name << ": " << error.ToString() << "\n";
  if (!errors.empty()) return kExitConfig;
  if (check) {
    out << "The configuration is valid" << (file.empty() ? " (no file was read)" : ": " + file) << ".\n";
    return 0;
  }
  if (print) {
    out << RenderEffective(*options);
    return 0;
  }
  return std::nullopt;
}

}  // namespace penstock
