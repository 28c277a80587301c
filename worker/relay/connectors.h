#ifndef PENSTOCK_WORKER_RELAY_CONNECTORS_H_
#define PENSTOCK_WORKER_RELAY_CONNECTORS_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/config/option_set.h"
#include "worker/relay/source.h"
#include "worker/worker.h"

namespace penstock::relay {

// Registers the handler for a task type at startup. It must succeed while the handler's server is down.
using HandlerSetup = std::function<absl::Status(const std::string& type, Worker* worker)>;

// One kind of entry in the option `sources` or `handlers`.
template <class Function>
struct Connector {
  // The key that selects it, such as "postgres".
  std::string key;
  // Validates an entry and its files without connecting. `entry` lacks a source's `name` and a handler's `type`.
  // `path`, such as "sources[2]", is the prefix for OptionSet::ReadYaml. The result is not called after errors.
  Function (*read)(const YamlNode& entry, const std::string& path, ConfigErrors* errors);
};

std::vector<Connector<SourceFunction>> SourceConnectors();
std::vector<Connector<HandlerSetup>> HandlerConnectors();

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_CONNECTORS_H_
