#ifndef PENSTOCK_WORKER_RELAY_REDIS_CONFIG_H_
#define PENSTOCK_WORKER_RELAY_REDIS_CONFIG_H_

#include <string>

#include "worker/relay/connectors.h"
#include "worker/relay/messages/endpoint.h"
#include "worker/relay/messages/mapping.h"

namespace penstock::relay::redis {

struct SourceOptions {
  messages::Mapping mapping;
  messages::EndpointOptions server = {.scheme = "redis"};
  std::string stream;
  std::string start = "earliest";
  std::string payload_field;
  std::string list;
  std::string pop = "left";
};

SourceFunction ReadSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors);

}  // namespace penstock::relay::redis

#endif  // PENSTOCK_WORKER_RELAY_REDIS_CONFIG_H_
