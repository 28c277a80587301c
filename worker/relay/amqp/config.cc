#include "worker/relay/amqp/config.h"

#include "worker/relay/amqp/handler.h"
#include "worker/relay/amqp/source.h"

namespace penstock::relay::amqp {
namespace {

void RequireShort(messages::EntryReader& reader, const std::string& option, const std::string& value) {
  reader.Require(value.size() <= kShortStringMax, option, "must be at most 255 bytes");
}

}  // namespace

SourceFunction ReadSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  SourceOptions options;
  messages::EntryReader reader(entry, path, errors);
  OptionSet& set = reader.options();
  options.mapping.Declare(set);
  options.server.Declare(set);
  set.Text({.path = "amqp.queue", .what = "The RabbitMQ queue to consume."}, &options.queue);
  set.Text({.path = "amqp.rejects_queue", .what = "The RabbitMQ queue for invalid messages."}, &options.rejects_queue);
  set.Integer({.path = "amqp.prefetch", .what = "Maximum number of unacknowledged messages."}, &options.prefetch, 1,
              2'000);
  set.Duration({.path = "amqp.deduplicate", .what = "How long a message_id is remembered."},
               &options.mapping.deduplicate, absl::ZeroDuration(), absl::Hours(24 * 365));
  reader.Read();

  options.mapping.Validate(reader);
  options.server.Validate(reader);
  if (options.rejects_queue.empty()) options.rejects_queue = options.queue + ".rejects";
  reader.Require(!options.queue.empty(), "amqp.queue", "is required");
  reader.Require(options.rejects_queue != options.queue, "amqp.rejects_queue", "must differ from amqp.queue");
  RequireShort(reader, "amqp.queue", options.queue);
  RequireShort(reader, "amqp.rejects_queue", options.rejects_queue);
  return [options](SourceContext& context) { return RelayQueue(options, context); };
}

HandlerSetup ReadHandler(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  PublishOptions options;
  messages::EntryReader reader(entry, path, errors);
  OptionSet& set = reader.options();
  options.server.Declare(set);
  set.Text({.path = "amqp.exchange", .what = "The exchange to publish to."}, &options.exchange);
  set.Text({.path = "amqp.routing_key", .what = "The routing key; without an exchange, a queue."},
           &options.routing_key);
  set.List({.path = "amqp.headers", .what = "The task headers to publish."}, &options.headers);
  reader.Read();

  options.server.Validate(reader);
  RequireShort(reader, "amqp.exchange", options.exchange);
  RequireShort(reader, "amqp.routing_key", options.routing_key);
  for (const std::string& header : options.headers) RequireShort(reader, "amqp.headers", header);
  const bool routes_by_type = !reader.Has("amqp.routing_key");
  return [options, routes_by_type](const std::string& type, Worker* worker) -> absl::Status {
    if (type.size() > kShortStringMax)
      return absl::InvalidArgumentError("the type of an amqp handler must be at most 255 bytes");
    PublishOptions routed = options;
    if (routes_by_type) routed.routing_key = type;
    worker->RegisterRawBatch(type, MakeHandler(routed));
    return absl::OkStatus();
  };
}

}  // namespace penstock::relay::amqp
