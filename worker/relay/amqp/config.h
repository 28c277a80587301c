#ifndef PENSTOCK_WORKER_RELAY_AMQP_CONFIG_H_
#define PENSTOCK_WORKER_RELAY_AMQP_CONFIG_H_

#include <cstdint>
#include <string>
#include <vector>

#include "worker/relay/connectors.h"
#include "worker/relay/messages/endpoint.h"
#include "worker/relay/messages/mapping.h"

namespace penstock::relay::amqp {

// The longest name of a queue, an exchange or a header, and the longest routing key.
inline constexpr size_t kShortStringMax = 255;

struct SourceOptions {
  messages::Mapping mapping;
  messages::EndpointOptions server = {.scheme = "amqp"};
  std::string queue;
  std::string rejects_queue;
  uint16_t prefetch = 500;
};

struct PublishOptions {
  messages::EndpointOptions server = {.scheme = "amqp"};
  std::string exchange;
  std::string routing_key;
  std::vector<std::string> headers;
};

SourceFunction ReadSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors);
HandlerSetup ReadHandler(const YamlNode& entry, const std::string& path, ConfigErrors* errors);

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_CONFIG_H_
