#include "worker/daemon/daemon_options.h"

#include <set>

#include "common/http/listen_address.h"
#include "common/json/syntax.h"
#include "common/names.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "worker/daemon/environment.h"

namespace penstock {
namespace {

// No program starts in less: the loader and the C library alone take more.
constexpr uint64_t kMemoryLeast = 2 << 20;
// Standard input, output and error, and the library that is being loaded.
constexpr uint64_t kOpenFilesLeast = 4;

// The most that a broker can be set to take (limits.result).
constexpr uint64_t kResultMost = 16 << 20;

// A plug-in's options, as JSON: numbers with all their digits, true and false as they stand; what is quoted, and every
// other word, is text.
std::string ToJson(const YamlNode& node) {
  std::string json;
  switch (node.kind) {
    case YamlNode::Kind::kNull:
      return "null";
    case YamlNode::Kind::kScalar: {
      const bool number_or_boolean =
          api_json::IsValid(node.text) && node.text.find_first_of("\"[{n") == std::string::npos;
      return !node.quoted && number_or_boolean ? node.text : api_json::QuoteLossy(node.text);
    }
    case YamlNode::Kind::kList:
      for (const YamlNode& item : node.items) json += (json.empty() ? "" : ",") + ToJson(item);
      return "[" + json + "]";
    case YamlNode::Kind::kMap:
      for (const YamlEntry& entry : node.entries) {
        json += (json.empty() ? "" : ",") + api_json::QuoteLossy(entry.key) + ":" + ToJson(entry.value);
      }
      return "{" + json + "}";
  }
  return json;
}

void ReadVariables(const YamlNode& node, const std::string& name, CommandOptions* command, ConfigErrors* errors) {
  if (node.kind != YamlNode::Kind::kNull && node.kind != YamlNode::Kind::kMap) {
    errors->Add({node.Where(), name, "environment: expected a mapping of NAME: value"});
  }
  for (const YamlEntry& variable : node.entries) {
    const auto wrong = [&](const std::string& what) {
      errors->Add({variable.value.Where(), name, fmt::format("environment: '{}' {}", variable.key, what)});
    };
    if (variable.key.empty() || variable.key.find_first_of(std::string_view("=\0", 2)) != std::string::npos) {
      wrong("is not a valid variable name");
    } else if (variable.value.kind == YamlNode::Kind::kNull) {
      command->environment.emplace_back(variable.key, std::nullopt);
    } else if (variable.value.kind != YamlNode::Kind::kScalar) {
      wrong("must be a single value; quote it if it contains brackets");
    } else if (variable.value.text == "$" + variable.key) {
      wrong("would be the literal text " + variable.value.text + "; write ${" + variable.key + "}");
    } else if (const absl::StatusOr<std::string> value = ExpandVariables(variable.value.text); value.ok()) {
      command->environment.emplace_back(variable.key, *value);
    } else {
      wrong(std::string(value.status().message()));
    }
  }
}

void ReadHttp(const YamlNode& node, const YamlNode& http, HandlerEntry* entry, ConfigErrors* errors) {
  entry->http = push::ReadOptions(http, entry->name + ".http", errors);
  if (entry->type.empty()) errors->Add({node.Where(), entry->name, "http requires a type: set the task type to send"});
  for (const YamlEntry& option : node.entries) {
    if (option.key == "type" || option.key == "http" || option.key == "max_concurrency") continue;
    errors->Add({option.value.Where(), entry->name, option.key + " cannot be combined with http"});
  }
}

HandlerEntry ReadEntry(const YamlNode& node, const std::string& name, ConfigErrors* errors) {
  HandlerEntry entry;
  entry.where = node.Where();
  entry.name = name;
  CommandOptions& command = entry.command;
  YamlNode plugin_options, environment, http;
  std::vector<std::string> reject_exit_codes = {"65"};
  OptionSet set;
  set.Text({.path = "plugin", .what = "Path to a plug-in."}, &entry.plugin);
  set.Subtree({.path = "options", .what = "Options to pass to the plug-in."}, &plugin_options);
  set.Text({.path = "type", .what = "The task type that the command handles."}, &entry.type);
  set.Subtree({.path = "http", .what = "The HTTP endpoint that handles the type."}, &http);
  set.List({.path = "command", .what = "The program and its arguments, run without a shell."}, &command.command);
  set.Choice({.path = "payload", .what = "How the program receives the payload."}, &command.payload_in_file,
             {{false, "stdin"}, {true, "file"}});
  set.Text({.path = "directory", .what = "The program's working directory."}, &command.directory);
  set.Subtree({.path = "environment",
               .what = "Environment variables for the program; ${NAME} is replaced with the worker's variable."},
              &environment);
  set.Text({.path = "result_content_type", .what = "The media type of the program's standard output."},
           &command.result_content_type);
  set.Size({.path = "result_max",
            .what = "Maximum result size; a larger result rejects the task. 0 uses the broker's limit."},
           &command.result_max, 0, kResultMost);
  set.List({.path = "reject_exit_codes", .what = "Exit codes that mark the task as dead without a retry."},
           &reject_exit_codes);
  set.Duration(
      {.path = "kill_grace", .what = "Time between SIGTERM and SIGKILL; at most 0.5 s during worker shutdown."},
      &command.kill_grace, absl::ZeroDuration(), absl::Minutes(10));
  set.Size({.path = "memory_max", .what = "Limit on the program's address space; 0 means no limit."},
           &command.memory_max, 0, uint64_t{1} << 50);
  set.Integer(
      {.path = "cpu_seconds_max", .what = "Limit on the program's CPU time, enforced with SIGXCPU; 0 means no limit."},
      &command.cpu_seconds_max, 0, 30 * 86'400);
  set.Integer({.path = "open_files_max", .what = "Limit on the program's open files; 0 means no limit."},
              &command.open_files_max, 0, 1'000'000);
  set.Integer({.path = "max_concurrency",
               .what = "Maximum number of concurrent tasks of each type; 0 uses the worker's concurrency."},
              &entry.options.max_concurrency, 0, 10'000);
  set.ReadYaml(node, name, errors);
  if (const YamlNode* line = node.Find("command"); line != nullptr) entry.command_line = line->text;
  auto wrong = [&](const std::string& what) { errors->Add({node.Where(), name, what}); };
  if (node.Find("http") != nullptr) {
    ReadHttp(node, http, &entry, errors);
  } else if (entry.plugin.empty() == command.command.empty()) {
    wrong("set one of plugin, command and http");
  }
  if (!command.command.empty() && entry.type.empty())
    wrong("a command requires a type: set the task type that it handles");
  if (const std::string problem = ProblemOfName(entry.type); !entry.type.empty() && !problem.empty()) {
    wrong("type " + problem);
  }
  if (!entry.plugin.empty() && !entry.type.empty()) wrong("a plug-in registers its own task types; remove type");
  command.reject_exit_codes.clear();
  for (const std::string& code : reject_exit_codes) {
    char* end = nullptr;
    const long value = strtol(code.c_str(), &end, 10);
    if (code.empty() || *end != 0 || value < 1 || value > 255) {
      wrong(fmt::format("reject_exit_codes: invalid exit code '{}'; expected 1 to 255", code));
    } else {
      command.reject_exit_codes.push_back(static_cast<int>(value));
    }
  }
  ReadVariables(environment, name, &command, errors);
  if (command.result_max == 0) command.result_max = kResultMost;  // as in the other limits, 0 is none
  if (command.memory_max > 0 && command.memory_max < kMemoryLeast) {
    // Who writes no unit means MiB, as a rule.
    const std::string meant = command.memory_max < 65'536 ? fmt::format("{}MiB", command.memory_max) : "512MiB";
    wrong(fmt::format("memory_max: {} bytes is too small to start a program; use a size such as {}, or 0 for no limit",
                      command.memory_max, meant));
  }
  if (command.open_files_max > 0 && command.open_files_max < kOpenFilesLeast) {
    wrong(fmt::format("open_files_max: must be at least {}, or 0 for no limit", kOpenFilesLeast));
  }
  if (!command.command.empty()) entry.options.end_grace = EndGrace(command);
  if (plugin_options.kind != YamlNode::Kind::kNull && plugin_options.kind != YamlNode::Kind::kMap) {
    wrong("options: expected a mapping of name: value");
  }
  entry.options_json = plugin_options.kind == YamlNode::Kind::kMap ? ToJson(plugin_options) : "{}";
  return entry;
}

}  // namespace

ConfigErrors DaemonOptions::Validate() {
  ConfigErrors errors;
  if (tls_enabled) worker.tls = true;
  worker.labels.clear();
  if (labels_node.kind != YamlNode::Kind::kNull && labels_node.kind != YamlNode::Kind::kMap) {
    errors.Add({labels_node.Where(), "labels", "expected a mapping of name: value, for example gpu: yes"});
  }
  for (const YamlEntry& label : labels_node.entries) {
    if (label.value.kind == YamlNode::Kind::kScalar) {
      worker.labels[label.key] = label.value.text;
    } else {
      errors.Add({label.value.Where(), "labels", label.key + " must have a value, for example " + label.key + ": yes"});
    }
  }
  if (absl::Status status = worker.Validate(); !status.ok()) {
    const std::string field = FieldOf(status);
    std::string problem(status.message());
    if (problem.starts_with(field + ": ")) problem.erase(0, field.size() + 2);
    errors.Add({"", field, problem});
  }
  if (absl::Status status = ValidateLogLevel(log.level); !status.ok())
    errors.Add({"", "log.level", std::string(status.message())});
  if (const absl::Status status = ParseListenAddress(health_address).status();
      !health_address.empty() && !status.ok()) {
    errors.Add({"", "health_address", std::string(status.message())});
  }
  if (profiling && health_address.empty()) {
    errors.Add({"", "profiling", "profiles are served on the metrics port; set health_address"});
  }
  handlers.clear();
  if (handlers_node.kind == YamlNode::Kind::kNull) {
    errors.Add({"", "handlers", "configure at least one plug-in or command; see deploy/worker.yaml for examples"});
  } else if (handlers_node.kind != YamlNode::Kind::kList) {
    errors.Add({handlers_node.Where(), "handlers", "must be a list of plug-ins and commands"});
  }
  std::set<std::string> types;
  for (size_t i = 0; i < handlers_node.items.size(); ++i) {
    const std::string name = fmt::format("handlers[{}]", i);
    if (handlers_node.items[i].kind != YamlNode::Kind::kMap) {
      errors.Add({handlers_node.items[i].Where(), name, "must have plugin, or type and command or http"});
      continue;
    }
    handlers.push_back(ReadEntry(handlers_node.items[i], name, &errors));
    handlers.back().command.endpoint = worker.broker;
    const std::string& type = handlers.back().type;
    if (!type.empty() && !types.insert(type).second) {
      errors.Add({handlers_node.items[i].Where(), name, fmt::format("type {} already has a handler", type)});
    }
  }
  return errors;
}

void DeclareOptions(DaemonOptions* options, OptionSet* set) {
  WorkerOptions& worker = options->worker;
  set->Text(
      {.path = "broker",
       .what =
           "Broker address as host:port, or a comma-separated list for a cluster. PENSTOCK_ENDPOINT sets the default.",
       .why = "Set it when the broker is on another machine.",
       .letter = 'b'},
      &worker.broker);
  set->Text({.path = "name",
             .what = "The worker name shown to operators; if empty, PROGRAM@HOST.",
             .why = "Set it when several workers run on a machine."},
            &worker.name);
  set->List({.path = "queues",
             .what = "The queues to process. Required.",
             .why = "Use dedicated workers for queues with urgent tasks."},
            &worker.queues);
  set->Subtree({.path = "labels",
                .what = "Labels that describe this worker, as a mapping of name: value.",
                .why = "A task that requires labels runs only on workers that have all of them."},
               &options->labels_node);
  set->Integer({.path = "concurrency",
                .what = "Maximum number of tasks that run concurrently.",
                .why = "Use the number of cores for CPU-bound tasks, and more for I/O-bound tasks."},
               &worker.concurrency, 1, 10'000);
  set->Integer(
      {.path = "prefetch",
       .what = "Number of tasks to fetch ahead of free slots; -1 fetches one per slot, and more while tasks are short.",
       .why = "Use 0 for long tasks that another worker could start sooner."},
      &worker.prefetch, -1, 64);
  set->Integer(
      {.path = "max_stuck",
       .what = "Maximum number of slots to replace when handlers ignore their run timeout; -1 uses the concurrency.",
       .why = "If more handlers are stuck, the worker drains and exits with code 70."},
      &worker.max_stuck, -1, 10'000);
  set->Duration(
      {.path = "lease",
       .what = "How long the broker waits without a heartbeat before it redelivers this worker's tasks.",
       .why = "A shorter lease detects failed machines sooner; a longer one tolerates longer network outages."},
      &worker.lease, absl::Seconds(2), absl::Hours(12));
  set->Duration({.path = "drain_grace",
                 .what = "Graceful shutdown period after SIGTERM; unfinished tasks are then returned to the broker.",
                 .why = "Keep it below the service manager's stop timeout."},
                &worker.drain_grace, absl::ZeroDuration(), absl::Hours(24));
  set->Text(
      {.path = "token_file",
       .what =
           "File that contains the access token, which can be rotated at any time; if empty, PENSTOCK_TOKEN is used.",
       .why = "Required when the broker has an access file. The token is not passed to handler programs."},
      &worker.token_file);
  set->Text({.path = "health_address",
             .what = "Serve /healthz, /readyz and /metrics over plain HTTP at this host:port; if empty, open no port.",
             .why = "Set it for probes and Prometheus, for example to 0.0.0.0:7424."},
            &options->health_address);
  set->Bool({.path = "profiling",
             .what = "Serve CPU and heap profiles at health_address, without authentication.",
             .why = "Set it for penstock debug profile, pprof or Pyroscope."},
            &options->profiling);
  set->Section("tls",
               "TLS for the broker connection, with files in PEM format. Setting any of these options enables TLS; "
               "otherwise the PENSTOCK_TLS* variables apply.");
  set->Bool({.path = "tls.enabled",
             .what = "Use TLS even if no other TLS option is set.",
             .why = "Set it when a system root CA signed the broker's certificate."},
            &options->tls_enabled);
  set->Text({.path = "tls.server_name",
             .what = "The name to verify in the broker's certificate; if empty, the host of the broker's address.",
             .why = "Set it when connecting by IP address or through a tunnel."},
            &worker.server_name);
  set->Text({.path = "tls.ca",
             .what = "The CA certificates that verify the broker; if empty, the system's root CAs.",
             .why = "Needed for a private CA."},
            &worker.ca_file);
  set->Text({.path = "tls.cert", .what = "This worker's certificate.", .why = "Required for mutual TLS."},
            &worker.cert_file);
  set->Text({.path = "tls.key", .what = "The certificate's private key.", .why = "Needed with tls.cert."},
            &worker.key_file);
  set->Section("log", "The worker's log, written to standard error by default.");
  set->Text({.path = "log.level",
             .what = "trace, debug, info, warn, error or off; per component as in info,worker=debug.",
             .why = "Use debug for troubleshooting."},
            &options->log.level);
  set->Choice(
      {.path = "log.format", .what = "text, or json for one object per line.", .why = "Use json for log collectors."},
      &options->log.format, {"text", "json"});
  set->Text({.path = "log.file",
             .what = "Append the log to this file; if empty, log to standard error.",
             .why = "Set it when no service manager captures the output."},
            &options->log.file);
  set->Subtree({.path = "handlers",
                .what = "The plug-ins, commands and HTTP endpoints that handle tasks. Required.",
                .why = "Add one entry for each plug-in, command or endpoint."},
               &options->handlers_node);
}

}  // namespace penstock
