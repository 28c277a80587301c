#include "worker/relay/options.h"

#include <utility>
#include <vector>

#include "common/http/listen_address.h"
#include "common/input.h"
#include "common/names.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::relay {
namespace {

template <class Function>
ConnectorEntry<Function> ReadConnector(const YamlNode& entry, const std::string& path,
                                       const std::vector<Connector<Function>>& connectors, ConfigErrors* errors) {
  std::vector<std::string> keys;
  std::vector<const Connector<Function>*> selected;
  for (const Connector<Function>& connector : connectors) {
    keys.push_back(connector.key);
    if (entry.Find(connector.key) != nullptr) selected.push_back(&connector);
  }
  if (selected.size() == 1) {
    const YamlNode* queue = entry.Find("queue");
    return {selected.front()->read(entry, path, errors), selected.front()->key, queue == nullptr ? "" : queue->text};
  }
  std::string problem = fmt::format("set exactly one of {}", fmt::join(keys, ", "));
  for (const YamlEntry& field : entry.entries) {
    if (selected.empty() && field.value.kind == YamlNode::Kind::kMap) problem += fmt::format(", not '{}'", field.key);
  }
  errors->Add({entry.Where(), path, problem});
  return {};
}

// Reads a list whose entries are identified by the value of `id_key`.
template <class Function>
std::map<std::string, ConnectorEntry<Function>> ReadEntries(const YamlNode& list, const std::string& option,
                                                            const std::string& id_key,
                                                            const std::vector<Connector<Function>>& connectors,
                                                            ConfigErrors* errors) {
  if (list.kind != YamlNode::Kind::kNull && list.kind != YamlNode::Kind::kList) {
    errors->Add({list.Where(), option, "must be a list"});
  }
  std::map<std::string, ConnectorEntry<Function>> functions;
  for (size_t i = 0; i < list.items.size(); ++i) {
    YamlNode entry = list.items[i];
    const std::string path = fmt::format("{}[{}]", option, i);
    const YamlNode* id_node = entry.Find(id_key);
    const std::string id = id_node == nullptr ? "" : id_node->text;
    std::string problem = ProblemOfName(id);
    if (problem.empty() && functions.contains(id)) problem = fmt::format("'{}' is used twice", id);
    if (!problem.empty()) errors->Add({entry.Where(), fmt::format("{}.{}", path, id_key), problem});
    std::erase_if(entry.entries, [&](const YamlEntry& field) { return field.key == id_key; });
    functions[id] = ReadConnector(entry, path, connectors, errors);
  }
  return functions;
}

// The error omits the path, which could be a pasted secret.
absl::Status CheckReadable(const std::string& path) {
  return path.empty() ? absl::OkStatus() : Annotate(ReadFile(path, 16 << 20).status(), "cannot read the file");
}

void CopyConnection(const ClientOptions& client, WorkerOptions* worker) {
  worker->broker = client.broker;
  worker->token_file = client.token_file;
  worker->tls = client.tls;
  worker->server_name = client.server_name;
  worker->ca_file = client.ca_file;
  worker->cert_file = client.cert_file;
  worker->key_file = client.key_file;
}

}  // namespace

ConfigErrors RelayOptions::Validate() {
  if (tls_enabled) client.tls = true;
  client.when_unavailable = WhenUnavailable::kFailFast;
  client.timeout = absl::Seconds(10);
  client.reconnect_max = absl::Seconds(1);
  CopyConnection(client, &worker);

  ConfigErrors errors;
  const auto check = [&](const char* option, const absl::Status& status) {
    if (!status.ok()) errors.Add({"", option, std::string(status.message())});
  };
  sources = ReadEntries(sources_node, "sources", "name", SourceConnectors(), &errors);
  handlers = ReadEntries(handlers_node, "handlers", "type", HandlerConnectors(), &errors);
  if (sources.empty() && handlers.empty()) {
    errors.Add({"", "sources", "configure at least one source or handler; see deploy/relay.yaml for examples"});
  }
  if (handlers.empty() && !worker.queues.empty()) errors.Add({"", "queues", "applies only to handlers; remove it"});
  check("", handlers.empty() ? client.Validate() : worker.Validate());
  check("token_file", CheckReadable(client.token_file));
  check("tls.ca", CheckReadable(client.ca_file));
  check("tls.cert", CheckReadable(client.cert_file));
  check("tls.key", CheckReadable(client.key_file));
  check("log.level", ValidateLogLevel(log.level));
  if (!health_address.empty()) check("health_address", ParseListenAddress(health_address).status());
  return errors;
}

void RelayOptions::Declare(OptionSet* set) {
  set->Text(
      {.path = "broker",
       .what =
           "Broker address as host:port, or a comma-separated list for a cluster. PENSTOCK_ENDPOINT sets the default.",
       .letter = 'b'},
      &client.broker);
  set->Text({"token_file", "File that contains the access token; if empty, PENSTOCK_TOKEN is used."},
            &client.token_file);
  set->Text({"health_address", "Serve /healthz, /readyz and /metrics at this host:port; if empty, open no port."},
            &health_address);
  set->List({"queues", "The queues that the handlers process. Required with handlers."}, &worker.queues);
  set->Integer({"concurrency", "Maximum number of tasks in handlers."}, &worker.concurrency, 1, 1'000);
  set->Duration({"drain_grace", "Graceful shutdown period of the handlers."}, &worker.drain_grace, absl::ZeroDuration(),
                absl::Hours(24));
  set->Section("tls", "TLS for the broker connection. Without these options, the PENSTOCK_TLS* variables apply.");
  set->Bool({"tls.enabled", "Use TLS even if no other TLS option is set."}, &tls_enabled);
  set->Text({"tls.server_name", "The name to verify in the broker's certificate; if empty, the broker's host."},
            &client.server_name);
  set->Text({"tls.ca", "The CA certificates that verify the broker; if empty, the system's."}, &client.ca_file);
  set->Text({"tls.cert", "This relay's certificate, for mutual TLS."}, &client.cert_file);
  set->Text({"tls.key", "The certificate's private key."}, &client.key_file);
  set->Section("log", "The relay's log.");
  set->Text({"log.level", "trace, debug, info, warn, error or off; per component as in info,relay=debug."}, &log.level);
  set->Choice({"log.format", "text, or json for one object per line."}, &log.format, {"text", "json"});
  set->Text({"log.file", "Append the log to this file; if empty, log to standard error."}, &log.file);
  set->Subtree({"sources", "The tables, topics, streams and queues to create tasks from."}, &sources_node);
  set->Subtree({"handlers", "The task types to publish to Kafka or RabbitMQ."}, &handlers_node);
}

}  // namespace penstock::relay
