#include "worker/relay/redis/config.h"

#include "worker/relay/redis/list_source.h"
#include "worker/relay/redis/stream_source.h"

namespace penstock::relay::redis {

SourceFunction ReadSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  SourceOptions options;
  messages::EntryReader reader(entry, path, errors);
  OptionSet& set = reader.options();
  options.mapping.Declare(set);
  options.server.Declare(set);
  set.Text({.path = "redis.stream", .what = "The key of the stream to read."}, &options.stream);
  set.Choice({.path = "redis.start", .what = "Where a new source starts."}, &options.start,
             std::vector<std::string>{"earliest", "latest"});
  set.Text({.path = "redis.payload_field", .what = "The field that holds the payload."}, &options.payload_field);
  set.Text({.path = "redis.list", .what = "The key of the list to drain."}, &options.list);
  set.Choice({.path = "redis.pop", .what = "The end of the list that has the oldest item."}, &options.pop,
             std::vector<std::string>{"left", "right"});
  reader.Read();

  options.mapping.Validate(reader);
  options.server.Validate(reader);
  reader.Require(options.stream.empty() != options.list.empty(), "redis", "set either stream or list");
  if (options.list.empty()) {
    reader.Require(!reader.Has("redis.pop"), "redis.pop", "applies only to lists");
    return [options](SourceContext& context) { return RelayStream(options, context); };
  }
  for (const char* option : {"redis.start", "redis.payload_field", "type_header", "group_header", "key_header"}) {
    reader.Require(!reader.Has(option), option, "does not apply to lists");
  }
  return [options](SourceContext& context) { return RelayList(options, context); };
}

}  // namespace penstock::relay::redis
