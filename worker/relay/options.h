#ifndef PENSTOCK_WORKER_RELAY_OPTIONS_H_
#define PENSTOCK_WORKER_RELAY_OPTIONS_H_

#include <map>
#include <string>

#include "client/client_options.h"
#include "common/config/option_set.h"
#include "common/logging.h"
#include "worker/options.h"
#include "worker/relay/connectors.h"

namespace penstock::relay {

// An entry of the option `sources` or `handlers`.
template <class Function>
struct ConnectorEntry {
  Function function = nullptr;
  std::string kind = {};   // Connector::key
  std::string queue = {};  // empty for outboxes and handlers
};

// deploy/relay.yaml shows all options.
struct RelayOptions {
  ClientOptions client;
  WorkerOptions worker = {.concurrency = 256, .durable_steps = false};
  bool tls_enabled = false;
  std::string health_address;
  LogOptions log;
  YamlNode sources_node;
  YamlNode handlers_node;

  // Filled by Validate, which also completes `client` and `worker`.
  std::map<std::string, ConnectorEntry<SourceFunction>> sources;  // by name
  std::map<std::string, ConnectorEntry<HandlerSetup>> handlers;   // by task type

  void Declare(OptionSet* set);
  ConfigErrors Validate();
};

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_OPTIONS_H_
