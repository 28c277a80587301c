#ifndef PENSTOCK_CLIENT_CLI_HELP_H_
#define PENSTOCK_CLIENT_CLI_HELP_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "CLI/CLI.hpp"

namespace penstock::cli {

// Help with examples first. A command's examples are its footer, a line each; the root's footer is followed by the exit
// codes.
std::shared_ptr<CLI::FormatterBase> MakeHelpFormatter();

bool TakesValue(const CLI::Option& option);
// "-e", "--endpoint".
std::vector<std::string> NamesOf(const CLI::Option& option);

// The options of an app that help shows and completion offers, positional ones or the others. Every command has --help;
// the root's stands for all.
std::vector<const CLI::Option*> OptionsOf(const CLI::App& app, bool positional);

// " queue list"; the root's is empty.
std::string PathOf(const CLI::App& app);

// All commands and groups, `app` first, groups before what is in them.
template <class Visit>
void Walk(const CLI::App& app, const Visit& visit) {
  visit(app);
  for (const CLI::App* command : app.get_subcommands(nullptr)) Walk(*command, visit);
}

// The candidate that is most likely meant by `word`, or empty.
std::string Nearest(const std::string& word, const std::vector<std::string>& candidates);

// The command of `group` that other tools call `word`, such as "list" for "ls", or empty.
std::string CommandForSynonym(const CLI::App& group, std::string_view word);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_HELP_H_
