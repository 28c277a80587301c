// completion: scripts that complete a command line in a shell, made from the tree of commands. What an option or
// argument takes is its type name: "a|b|c" offers these words, FILE files; for QUEUE, TYPE, SCHEDULE, THROTTLE,
// WORKER and WORKFLOW the broker is asked.

#include <set>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/help.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::cli {
namespace {

// What may follow an option or stand in an argument's place, in a word that all three scripts understand: "queue" and
// the like are names that the broker has, "type" those of tasks, "file" files, "=a b c" these words. Empty: anything.
using Kind = std::string;

Kind KindOf(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  if (type.find('|') != std::string::npos) return "=" + absl::StrReplaceAll(type, {{"|", " "}});
  for (const std::string_view known : {"QUEUE", "TYPE", "SCHEDULE", "THROTTLE", "WORKER", "WORKFLOW", "FILE"}) {
    if (type == known) return absl::AsciiStrToLower(type);
  }
  return "";
}

// Whether the last argument may be given again and again.
bool Repeats(const CLI::App& app) {
  const std::vector<const CLI::Option*> arguments = OptionsOf(app, true);
  return !arguments.empty() && arguments.back()->get_items_expected_max() > 1;
}

// "' queue' | ' queue list' | ..." for a shell's case.
std::string AllPaths(const CLI::App& root, std::string_view separator) {
  std::vector<std::string> paths;
  Walk(root, [&](const CLI::App& app) {
    if (&app != &root) paths.push_back("'" + PathOf(app) + "'");
  });
  return fmt::format("{}", fmt::join(paths, separator));
}

// "' task get|--payload' | ..." for a shell's case: the options that `fits` names, each behind its command.
template <class Fits>
std::vector<std::string> OptionPatterns(const CLI::App& root, std::string_view anywhere, Fits fits) {
  std::vector<std::string> patterns;
  Walk(root, [&](const CLI::App& app) {
    for (const CLI::Option* option : OptionsOf(app, false)) {
      if (!fits(*option)) continue;
      for (const std::string& name : NamesOf(*option)) {
        patterns.push_back(&app == &root ? fmt::format("{}{}'", anywhere, name)
                                         : fmt::format("'{}|{}'", PathOf(app), name));
      }
    }
  });
  return patterns;
}

// The options after which no value comes.
std::vector<std::string> Flags(const CLI::App& root, std::string_view anywhere) {
  return OptionPatterns(root, anywhere, [](const CLI::Option& option) { return !TakesValue(option); });
}

// A case of bash's or zsh's for each kind of value that an option takes.
std::string ValueCases(const CLI::App& root) {
  std::set<Kind> kinds;
  Walk(root, [&](const CLI::App& app) {
    for (const CLI::Option* option : OptionsOf(app, false)) kinds.insert(KindOf(*option));
  });
  std::string text;
  for (const Kind& kind : kinds) {
    if (kind.empty()) continue;
    const auto patterns =
        OptionPatterns(root, "*'|", [&](const CLI::Option& option) { return KindOf(option) == kind; });
    text += fmt::format("      {}) _penstock_offer '{}' ;;\n", fmt::join(patterns, " | "), kind);
  }
  return text;
}

// "--file --wait ..."
std::string OptionNames(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::Option* option : OptionsOf(app, false)) names.push_back(absl::StrJoin(NamesOf(*option), " "));
  return absl::StrJoin(names, " ");
}

// What bash and zsh set for a command's arguments: their kinds, and that of all behind them.
std::string Arguments(const CLI::App& app) {
  std::vector<std::string> quoted;
  for (const CLI::Option* option : OptionsOf(app, true)) quoted.push_back("'" + KindOf(*option) + "'");
  return fmt::format("arguments=({}){}", fmt::join(quoted, " "), Repeats(app) ? " rest=" + quoted.back() : "");
}

std::string WithoutQuotes(const std::string& text) { return absl::StrReplaceAll(text, {{"'", ""}}); }

// 'name:what it is' for zsh's _describe.
std::string Described(const std::string& name, const std::string& help) {
  return fmt::format("'{}:{}'", name, WithoutQuotes(absl::StrReplaceAll(help, {{":", " -"}})));
}

// What bash and zsh do with each word before the one that is completed: how far the command goes, how many arguments
// there are behind it, and which option waits for its value.
std::string WordReader(const CLI::App& root) {
  return fmt::format(R"sh(    if [[ -n $before && $word != -?* ]]; then
      case $before in -e | --endpoint | --broker) endpoint=(--endpoint "$word") ;; esac
      before=''
      continue
    fi
    before=''
    case "$command|$word" in
      {}) ;;
      *'|--endpoint='* | *'|--broker='*) endpoint=(--endpoint "${{word#*=}}") ;;
      *'|-'*=*) ;;
      *'|-'?*) before=$word ;;
      *)
        case "$command $word" in
          {}) command+=" $word" ;;
          *) ((++argument)) ;;
        esac
        ;;
    esac
)sh",
                     fmt::join(Flags(root, "*'|"), " | "), AllPaths(root, " | "));
}

// Prints the types of tasks that the broker knows, from its workers and from queues whose tasks nobody handles.
constexpr char kTypesOfStatus[] = R"(grep -o 'types":\[[^]]*' | cut -d '[' -f 2 | tr -d '"' | tr , '\n' | sort -u)";

std::string BashCompletion(const CLI::App& root) {
  std::string cases;
  Walk(root, [&](const CLI::App& app) {
    std::vector<std::string> commands;
    for (const CLI::App* command : app.get_subcommands(nullptr)) commands.push_back(command->get_name());
    cases += fmt::format("    '{}') {}{} ;;\n", PathOf(app),
                         &app == &root ? "" : fmt::format("options='{}' ", OptionNames(app)),
                         commands.empty() ? Arguments(app) : fmt::format("rest='={}'", fmt::join(commands, " ")));
  });
  return fmt::format(R"sh(# penstock completion for bash, generated by: penstock completion bash
# To use it: source <(penstock completion bash)

# Offers the words that start with the typed prefix. Avoids compgen, which would evaluate the names.
_penstock_words() {{
  local word words
  read -r -d '' -a words <<<"$1"
  for word in "${{words[@]}}"; do
    if [[ $word == "$cur"* ]]; then
      word=$option$word
      COMPREPLY+=("${{word#"$typed"}}")
    fi
  done
}}

# Queries the broker named on the command line or in the environment.
_penstock_ask() {{ penstock "$@" --timeout 2s "${{endpoint[@]}}" 2>/dev/null; }}

_penstock_offer() {{
  case $1 in
    '') ;;
    '='*) _penstock_words "${{1#=}}" ;;
    file) compopt -o default ;;
    type) _penstock_words "$(_penstock_ask status -o jsonl | {})" ;;
    workflow) _penstock_words "$(_penstock_ask workflow list -o name)" ;;
    *) _penstock_words "$(_penstock_ask "$1" list -o name --limit 0)" ;;
  esac
}}

_penstock() {{
  local line=() word i cur typed option='' command='' before='' argument=0 endpoint=() options='' arguments=() rest=''
  local everywhere='{}'
  COMPREPLY=()
  # Bash takes host:port and --option=value apart. Here they are one word again, and `typed` is what bash has of the last
  # one before the part that it replaces.
  for ((i = 1; i <= COMP_CWORD; i++)); do
    word=${{COMP_WORDS[i]}}
    if ((i > 1)) && [[ $word =~ ^[:=]+$ || ${{COMP_WORDS[i - 1]}} =~ ^[:=]+$ ]]; then
      line[-1]+=$word
    else
      line+=("$word")
    fi
  done
  cur=${{line[-1]}}
  typed=$cur
  if [[ ! $word =~ ^[:=]+$ ]]; then typed=${{cur%"$word"}}; fi
  for word in "${{line[@]:0:${{#line[@]}} - 1}}"; do
{}  done
  if [[ $cur == --*=* ]]; then
    before=${{cur%%=*}}
    option=$before=
    cur=${{cur#*=}}
  fi
  case $command in
{}  esac
  if [[ $cur == -* ]]; then
    _penstock_words "$everywhere $options"
  elif [[ -n $before ]]; then
    case "$command|$before" in
{}    esac
  else
    _penstock_offer "${{arguments[argument]-$rest}}"
  fi
}}
complete -F _penstock penstock
)sh",
                     kTypesOfStatus, OptionNames(root), WordReader(root), cases, ValueCases(root));
}

std::string ZshCompletion(const CLI::App& root) {
  const auto describe_options = [](const CLI::App& app) {
    std::vector<std::string> items;
    for (const CLI::Option* option : OptionsOf(app, false)) {
      for (const std::string& name : NamesOf(*option)) items.push_back(Described(name, option->get_description()));
    }
    return absl::StrJoin(items, " ");
  };
  std::string cases;
  Walk(root, [&](const CLI::App& app) {
    std::vector<std::string> commands;
    for (const CLI::App* command : app.get_subcommands(nullptr)) {
      commands.push_back(Described(command->get_name(), command->get_description()));
    }
    cases += fmt::format("    '{}') {}{} ;;\n", PathOf(app),
                         &app == &root ? "" : fmt::format("own=({}) ", describe_options(app)),
                         commands.empty() ? Arguments(app) : fmt::format("subcommands=({})", fmt::join(commands, " ")));
  });
  return fmt::format(R"sh(#compdef penstock
# penstock completion for zsh, generated by: penstock completion zsh
# To use it: penstock completion zsh > "${{fpath[1]}}/_penstock"

# Queries the broker named on the command line or in the environment.
_penstock_ask() {{ penstock "$@" --timeout 2s $endpoint 2>/dev/null }}

_penstock_offer() {{
  local -a names
  case $1 in
    '') return ;;
    '='*) names=(${{=1#=}}) ;;
    file) _files; return ;;
    type) names=(${{(f)"$(_penstock_ask status -o jsonl | {})"}}) ;;
    workflow) names=(${{(f)"$(_penstock_ask workflow list -o name)"}}) ;;
    *) names=(${{(f)"$(_penstock_ask $1 list -o name --limit 0)"}}) ;;
  esac
  compadd -a names
}}

_penstock() {{
  local command='' before='' rest='' word
  local -i argument=1
  local -a everywhere own subcommands arguments endpoint
  everywhere=({})
  for word in "${{(@)words[2,CURRENT-1]}}"; do
{}  done
  if [[ $PREFIX == --*=* ]]; then
    before=${{PREFIX%%=*}}
    compset -P 1 '*='
  fi
  case $command in
{}  esac
  if [[ $PREFIX == -* ]]; then
    own=($everywhere $own)
    _describe option own
  elif [[ -n $before ]]; then
    case "$command|$before" in
{}    esac
  elif (($#subcommands)); then
    _describe command subcommands
  else
    _penstock_offer "${{arguments[argument]:-$rest}}"
  fi
}}
if [[ $funcstack[1] == _penstock ]]; then _penstock "$@"; else compdef _penstock penstock; fi
)sh",
                     kTypesOfStatus, describe_options(root), WordReader(root), cases, ValueCases(root));
}

std::string FishCompletion(const CLI::App& root) {
  std::string lines;
  const auto offer = [](const Kind& kind) -> std::string {
    if (kind.empty()) return "";
    if (kind == "file") return " -F";
    return kind[0] == '=' ? fmt::format(" -a '{}'", kind.substr(1)) : fmt::format(" -a '(__penstock_names {})'", kind);
  };
  Walk(root, [&](const CLI::App& app) {
    const std::string at = fmt::format("complete -c penstock -n \"__penstock_at '{}'", PathOf(app));
    for (const CLI::App* command : app.get_subcommands(nullptr)) {
      lines += fmt::format("{}\" -a {} -d '{}'\n", at, command->get_name(), WithoutQuotes(command->get_description()));
    }
    const std::vector<const CLI::Option*> arguments = OptionsOf(app, true);
    for (size_t i = 0; i < arguments.size(); ++i) {
      const std::string offered = offer(KindOf(*arguments[i]));
      const bool repeats = Repeats(app) && i + 1 == arguments.size();
      if (!offered.empty()) lines += fmt::format("{} {}\"{}\n", at, repeats ? "" : std::to_string(i), offered);
    }
    for (const CLI::Option* option : OptionsOf(app, false)) {
      lines += &app == &root ? "complete -c penstock" : at + "\"";
      for (const std::string& name : option->get_snames()) lines += " -s " + name;
      for (const std::string& name : option->get_lnames()) lines += " -l " + name;
      if (TakesValue(*option)) lines += (KindOf(*option) == "file" ? " -r" : " -x") + offer(KindOf(*option));
      lines += fmt::format(" -d '{}'\n", WithoutQuotes(option->get_description()));
    }
  });
  return fmt::format(R"sh(# penstock completion for fish, generated by: penstock completion fish
# To use it: penstock completion fish > ~/.config/fish/completions/penstock.fish

# Queries the broker named on the command line or in the environment.
function __penstock_ask
  set -l endpoint
  set -l before
  for word in (commandline -opc)
    switch "$before|$word"
      case '-e|*' '--endpoint|*' '--broker|*'
        set endpoint --endpoint $word
      case '*|--endpoint=*' '*|--broker=*'
        set endpoint $word
    end
    set before $word
  end
  penstock $argv --timeout 2s $endpoint 2>/dev/null
end

function __penstock_names
  if test $argv[1] = type
    __penstock_ask status -o jsonl | {}
  else if test $argv[1] = workflow
    __penstock_ask workflow list -o name
  else
    __penstock_ask $argv[1] list -o name --limit 0
  end
end

# Is the command so far "$argv[1]", with $argv[2] arguments behind it if that is given?
function __penstock_at
  set -l command ''
  set -l before ''
  set -l arguments 0
  for word in (commandline -opc)[2..-1]
    if test -n "$before"; and not string match -qr -- '^-.' $word
      set before ''
      continue
    end
    set before ''
    switch "$command|$word"
      case {}
      case '*|-*=*'
      case '*|-*'
        set before $word
      case '*'
        switch "$command $word"
          case {}
            set command "$command $word"
          case '*'
            set arguments (math $arguments + 1)
        end
    end
  end
  test "$command" = "$argv[1]"; and test (count $argv) = 1 -o "$arguments" = "$argv[2]"
end

complete -c penstock -f
{})sh",
                     kTypesOfStatus, fmt::join(Flags(root, "'*|"), " "), AllPaths(root, " "), lines);
}

struct CompletionArguments {
  int shell = 0;
  const CLI::App* root = nullptr;
};

absl::Status PrintCompletion(CommandContext& context, const CompletionArguments& arguments) {
  constexpr std::string (*kGenerators[])(const CLI::App&) = {BashCompletion, ZshCompletion, FishCompletion};
  context.console.out << kGenerators[arguments.shell](*arguments.root);
  return absl::OkStatus();
}

}  // namespace

void AddCompletionCommand(const CommandGroup& root) {
  auto [completion, arguments] = root.Add("completion", "Print a shell completion script",
                                          "source <(penstock completion bash)\n"
                                          "penstock completion zsh > \"${fpath[1]}/_penstock\"\n"
                                          "penstock completion fish > ~/.config/fish/completions/penstock.fish",
                                          PrintCompletion);
  arguments.root = completion.get_parent();
  AddWord(completion, "SHELL", "bash|zsh|fish", &arguments.shell, "bash, zsh or fish")->required();
}

}  // namespace penstock::cli
