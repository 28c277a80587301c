#ifndef PENSTOCK_COMMON_CONFIG_EMPTY_VALUES_H_
#define PENSTOCK_COMMON_CONFIG_EMPTY_VALUES_H_

#include <string>
#include <vector>

#include "CLI/CLI.hpp"

namespace penstock {

// Rewrites `--flag=` as `--flag ""`. CLI11 would take the next argument as the flag's value.
inline std::vector<std::string> SplitEmptyValues(const CLI::App& root, const std::vector<std::string>& arguments) {
  const CLI::App* command = &root;
  const auto takes_value = [&](const std::string& name) {
    for (const CLI::App* app = command; app != nullptr && name.starts_with("-"); app = app->get_parent()) {
      if (const CLI::Option* option = app->get_option_no_throw(name)) return option->get_items_expected_min() > 0;
    }
    return false;
  };
  std::vector<std::string> words;
  auto next = arguments.begin();
  while (next != arguments.end() && *next != "--") {
    const std::string& word = *next++;
    words.push_back(word);
    if (word.starts_with("--") && word.ends_with("=") && takes_value(word.substr(0, word.size() - 1))) {
      words.back().pop_back();
      words.emplace_back();
    } else if (takes_value(word) && next != arguments.end()) {
      words.push_back(*next++);
    } else {
      const auto named = command->get_subcommands([&](const CLI::App* app) { return app->check_name(word); });
      if (!named.empty()) command = named.front();
    }
  }
  words.insert(words.end(), next, arguments.end());
  return words;
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_CONFIG_EMPTY_VALUES_H_
