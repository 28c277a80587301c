#ifndef PENSTOCK_WORKER_RELAY_KAFKA_CONFIG_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_CONFIG_H_

#include <map>
#include <string>
#include <vector>

#include "worker/relay/connectors.h"
#include "worker/relay/messages/mapping.h"

namespace penstock::relay::kafka {

using Properties = std::map<std::string, std::string>;

struct TopicOptions {
  std::vector<std::string> brokers;
  std::string topic;
  Properties properties;
  Properties property_files;
};

struct SourceOptions {
  messages::Mapping mapping;
  TopicOptions kafka;
  std::string start = "earliest";
  std::string start_group;
  std::string consumer_group;
};

SourceFunction ReadSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors);
HandlerSetup ReadHandler(const YamlNode& entry, const std::string& path, ConfigErrors* errors);

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_CONFIG_H_
