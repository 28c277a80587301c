#include "client/cli/app.h"

#include <optional>
#include <variant>

#include "absl/strings/str_split.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/field_errors.h"
#include "client/cli/help.h"
#include "common/config/empty_values.h"
#include "common/grpc/client_tls.h"
#include "common/version.h"
#include "fmt/format.h"
#include "fmt/ostream.h"

namespace penstock::cli {
namespace {

void AddTlsOptions(CLI::App& root, Globals* out) {
  // WrongGlobals reports an invalid value.
  const std::optional<bool> enabled = TlsEnabledByEnvironment().value_or(std::nullopt);
  const auto variable = [&](const char* name) { return enabled.value_or(true) ? name : ""; };
  out->tls = enabled.value_or(false);
  root.add_flag("--tls", out->tls, "Use TLS and trust the system's root CAs (PENSTOCK_TLS)");
  AddText(root, "--tls-ca", &out->tls_ca, "FILE", "Use TLS and trust the CA in this PEM file")
      ->envname(variable("PENSTOCK_TLS_CA"));
  AddText(root, "--tls-cert", &out->tls_cert, "FILE", "Present the client certificate in this PEM file")
      ->envname(variable("PENSTOCK_TLS_CERT"));
  AddText(root, "--tls-key", &out->tls_key, "FILE", "Read the client's private key from this PEM file")
      ->envname(variable("PENSTOCK_TLS_KEY"));
  AddText(root, "--tls-server-name", &out->tls_server_name, "NAME", "Verify the broker's certificate against this name")
      ->envname(variable("PENSTOCK_TLS_SERVER_NAME"));
}

void AddGlobals(CLI::App& root, Globals* out) {
  root.add_option("-e,--endpoint,--broker", out->endpoint,
                  "Connect to this broker, or to a comma-separated list of a cluster's brokers")
      ->check([](const std::string& text) {
        return text.find(':') == std::string::npos ? "expected host:port, for example 127.0.0.1:7420" : std::string();
      })
      ->type_name("HOST:PORT")
      ->envname("PENSTOCK_ENDPOINT")
      ->default_str(out->endpoint);
  AddDuration(root, "--timeout", &out->timeout,
              "Time out each request after this long. Commands that wait for tasks have no time limit unless you set "
              "this option",
              absl::Milliseconds(1))
      ->envname("PENSTOCK_TIMEOUT")
      ->default_str("10s");
  AddWord(root, "-o,--output", "table|json|jsonl|yaml|name", &out->format, "Set the output format")
      ->envname("PENSTOCK_OUTPUT")
      ->default_str("table");
  AddWord(root, "--color", "auto|always|never", &out->color,
          "Colorize the output; auto does so on a terminal unless NO_COLOR is set")
      ->envname("PENSTOCK_COLOR")
      ->default_str("auto");
  root.add_flag("--no-headers", out->no_headers, "Omit table headers")->envname("PENSTOCK_NO_HEADERS");
  AddTlsOptions(root, out);
  AddText(root, "--token-file", &out->token_file, "FILE",
          "Read the access token from this file instead of PENSTOCK_TOKEN")
      ->envname("PENSTOCK_TOKEN_FILE");
}

absl::Status PrintVersion(CommandContext& context, const std::monostate&) {
  return PrintObject(context, fmt::format(R"({{"version": "{}"}})", kVersion), kVersion,
                     [] { return fmt::format("penstock {}\n", kVersion); });
}

void AddCommands(const CommandGroup& root) {
  AddStatusCommand(root);
  AddTopCommand(root);
  AddStatsCommand(root);
  AddEnqueueCommand(root);
  AddTaskCommands(root);
  AddWorkflowCommands(root);
  AddQueueCommands(root);
  AddDeadCommands(root);
  AddBulkCommands(root);
  AddScheduleCommands(root);
  AddThrottleCommands(root);
  AddKeyCommands(root);
  AddCacheCommands(root);
  AddSourceCommands(root);
  AddWorkerCommands(root);
  AddSpoolCommands(root);
  AddBackupCommands(root);
  AddStorageCommands(root);
  AddClusterCommands(root);
  AddAccessCommands(root);
  AddAuditCommand(root);
  AddTlsCommands(root);
  AddLimitsCommand(root);
  AddBenchCommands(root);
  AddDebugCommands(root);
  AddCompletionCommand(root);
  root.Add("version", "Print the CLI version", "penstock version\npenstock version -o json | jq .version",
           PrintVersion);
}

// Between the global options that must come together, which CLI11 would say less clearly.
std::string WrongGlobals(const Globals& globals) {
  if (globals.tls_cert.empty() != globals.tls_key.empty()) return "--tls-cert and --tls-key must be used together";
  return std::string(TlsEnabledByEnvironment().status().message());
}

// An upgrade needs these commands before the brokers are upgraded, and so does a rollback.
BrokerVersion BrokerVersionFor(const CLI::App& command) {
  const std::string& name = command.get_name();
  return name == "cluster" || name == "backup" ? BrokerVersion::kAny : BrokerVersion::kCurrent;
}

// The command that was reached.
const CLI::App& Reached(const CLI::App& app) {
  return app.get_subcommands().empty() ? app : Reached(*app.get_subcommands().front());
}

// What is wrong with a command line that CLI11 did not take, better than it says if it is a word that it does not know.
std::string WhatIsWrong(const CLI::App& root, const CLI::App& reached, const CLI::ParseError& error) {
  const std::vector<std::string> unknown = root.remaining(/*recurse=*/true);
  const bool about_words = dynamic_cast<const CLI::ExtrasError*>(&error) != nullptr ||
                           dynamic_cast<const CLI::RequiredError*>(&error) != nullptr;
  if (unknown.empty() || !about_words) return error.what();
  const std::string& word = unknown.front();
  std::vector<std::string> candidates;
  std::string kind = "argument";
  if (word.size() > 1 && word[0] == '-') {
    kind = "option";
    for (const CLI::App* app = &reached; app != nullptr; app = app->get_parent()) {
      for (const CLI::Option* option : OptionsOf(*app, false)) {
        for (const std::string& name : option->get_lnames()) candidates.push_back("--" + name);
      }
    }
  } else if (const auto commands = reached.get_subcommands(nullptr); !commands.empty()) {
    kind = "command";
    for (const CLI::App* command : commands) candidates.push_back(command->get_name());
  }
  std::string nearest = Nearest(word.substr(0, word.find('=')), candidates);
  if (std::string meant = CommandForSynonym(reached, word); !meant.empty()) nearest = std::move(meant);
  // A command of another group, or of none, for instance `task explain`.
  const auto is_word = [&](const CLI::App* command) { return command->get_name() == word; };
  if (kind == "command" && !root.get_subcommands(is_word).empty()) nearest = root.get_name() + " " + word;
  return fmt::format("unknown {} '{}'{}", kind, word,
                     nearest.empty() ? "" : fmt::format("; did you mean {}?", nearest));
}

// Exit code of what CLI11 threw.
int Answer(const CLI::App& root, const CLI::ParseError& error, Console& console) {
  const CLI::App& reached = Reached(root);
  if (dynamic_cast<const CLI::CallForHelp*>(&error) != nullptr) {
    console.out << root.help();
    return kExitOk;
  }
  if (dynamic_cast<const CLI::CallForVersion*>(&error) != nullptr) {
    console.out << error.what() << "\n";
    return kExitOk;
  }
  if (dynamic_cast<const CLI::RequiredError*>(&error) != nullptr && root.remaining(true).empty() &&
      !reached.get_subcommands(nullptr).empty()) {
    console.err << root.help();
    return kExitUsage;
  }
  fmt::print(console.err, "penstock: {}\nFor usage, run: penstock{} --help\n", WhatIsWrong(root, reached, error),
             PathOf(reached));
  return kExitUsage;
}

}  // namespace

std::vector<std::vector<std::string>> AllCommands() {
  CLI::App root;
  Action action;
  AddCommands({root, &action});
  std::vector<std::vector<std::string>> all;
  Walk(root, [&](const CLI::App& app) {
    if (&app != &root) all.push_back(absl::StrSplit(PathOf(app), ' ', absl::SkipEmpty()));
  });
  return all;
}

int RunCli(const std::vector<std::string>& arguments, Console& console) {
  CommandContext context(console);
  Action action;
  CLI::App root("Inspect and manage the tasks, queues and workers of a Penstock broker.", "penstock");
  root.formatter(MakeHelpFormatter());
  root.set_help_flag("-h,--help", "Show this help; for a command, run penstock COMMAND --help");
  root.set_version_flag("--version", fmt::format("penstock {}", kVersion), "Print the CLI version");
  root.fallthrough();
  AddGlobals(root, &context.globals);
  root.require_subcommand(1);
  AddCommands({root, &action});
  // Last: commands would inherit it.
  root.footer(
      "penstock status                                   # check the broker's health\n"
      "penstock enqueue mail mail.send '{\"to\": \"ann\"}'   # enqueue a task\n"
      "penstock task get 0000000004000                   # inspect a task\n"
      "penstock dead list                                # list permanently failed tasks\n"
      "penstock queue list -o json                       # print JSON for scripts");
  try {
    const std::vector<std::string> words = SplitEmptyValues(root, arguments);
    root.parse(std::vector<std::string>(words.rbegin(), words.rend()));
  } catch (const CLI::ParseError& error) {
    return Answer(root, error, console);
  }
  context.broker_version = BrokerVersionFor(*root.get_subcommands().front());
  CLI::App* command = &root;
  while (!command->get_subcommands().empty()) command = command->get_subcommands().front();
  context.error_text = [command](const absl::Status& status) { return MessageWithOptions(status, *command); };
  const std::string wrong = WrongGlobals(context.globals);
  const absl::StatusOr<int> code = wrong.empty() ? action(context) : absl::InvalidArgumentError(wrong);
  if (!code.ok()) context.Error(code.status());
  console.out.flush();
  if (!console.out) {
    context.Error(absl::UnknownError("cannot write to standard output"));
    return kExitFailed;
  }
  return code.ok() ? *code : ExitCodeOf(code.status());
}

}  // namespace penstock::cli
