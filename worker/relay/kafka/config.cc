#include "worker/relay/kafka/config.h"

#include <algorithm>
#include <iterator>
#include <string_view>

#include "absl/strings/ascii.h"
#include "worker/relay/kafka/handle.h"
#include "worker/relay/kafka/handler.h"
#include "worker/relay/kafka/source.h"

namespace penstock::relay::kafka {
namespace {

// The delivery guarantees depend on these, or an option sets them.
constexpr std::string_view kReservedProperties[] = {"acks",
                                                    "auto.commit.enable",
                                                    "auto.offset.reset",
                                                    "bootstrap.servers",
                                                    "delivery.report.only.error",
                                                    "enable.auto.commit",
                                                    "enable.auto.offset.store",
                                                    "enable.partition.eof",
                                                    "group.id",
                                                    "group.protocol",
                                                    "metadata.broker.list",
                                                    "partition.assignment.strategy",
                                                    "request.required.acks",
                                                    "transactional.id"};

bool IsReserved(std::string_view name) {
  if (name.starts_with("topic.")) name.remove_prefix(6);
  return std::find(std::begin(kReservedProperties), std::end(kReservedProperties), name) !=
         std::end(kReservedProperties);
}

bool IsSecret(const std::string& name) {
  return name.ends_with("password") || name.ends_with("passphrase") || name.ends_with("secret") ||
         name.ends_with("key.pem") || name.ends_with(".config");
}

Properties ReadProperties(const YamlNode& node, const std::string& option, messages::EntryReader& reader) {
  reader.Require(node.kind == YamlNode::Kind::kNull || node.kind == YamlNode::Kind::kMap, option,
                 "expected a mapping of NAME: value");
  Properties properties;
  for (const YamlEntry& entry : node.entries) {
    reader.Require(entry.value.kind == YamlNode::Kind::kScalar, option, entry.key + " must be a single value");
    reader.Require(!IsReserved(entry.key), option, entry.key + " is managed by the relay; remove it");
    properties[entry.key] = entry.value.text;
  }
  return properties;
}

// Also reads the options that the caller has declared.
TopicOptions ReadTopicOptions(messages::EntryReader& reader) {
  TopicOptions options;
  YamlNode properties, files;
  OptionSet& set = reader.options();
  set.List({.path = "kafka.brokers", .what = "The bootstrap servers."}, &options.brokers);
  set.Text({.path = "kafka.topic", .what = "The topic."}, &options.topic);
  set.Subtree({.path = "kafka.properties", .what = "Properties for librdkafka."}, &properties);
  set.Subtree({.path = "kafka.property_files", .what = "Files that contain secret properties."}, &files);
  reader.Read();

  reader.Require(!options.brokers.empty(), "kafka.brokers", "is required");
  const std::string& topic = options.topic;
  const auto valid = [](char c) { return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-'; };
  reader.Require(!topic.empty() && topic.size() <= 249 && std::all_of(topic.begin(), topic.end(), valid), "kafka.topic",
                 "must be 1 to 249 characters of A-Z a-z 0-9 . _ -");
  options.properties = ReadProperties(properties, "kafka.properties", reader);
  options.property_files = ReadProperties(files, "kafka.property_files", reader);
  for (const auto& [name, value] : options.properties) {
    reader.Require(!IsSecret(name), "kafka.properties", name + " is a secret; name its file in kafka.property_files");
    reader.Require(!options.property_files.contains(name), "kafka.properties",
                   name + " is also in kafka.property_files");
  }
  reader.RequireOk(MakeConf(options, {}).status(), "kafka.properties");
  return options;
}

}  // namespace

SourceFunction ReadSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  SourceOptions options;
  messages::EntryReader reader(entry, path, errors);
  OptionSet& set = reader.options();
  options.mapping.fifo = true;  // as in a Kafka consumer
  options.mapping.Declare(set);
  set.Choice({.path = "kafka.start", .what = "Where a new source starts."}, &options.start,
             std::vector<std::string>{"earliest", "latest"});
  set.Text({.path = "kafka.start_group", .what = "The consumer group at whose offsets a new source starts."},
           &options.start_group);
  set.Text({.path = "kafka.consumer_group", .what = "The consumer group that assigns partitions."},
           &options.consumer_group);
  options.kafka = ReadTopicOptions(reader);
  options.mapping.Validate(reader);
  return MakeSource(options);
}

HandlerSetup ReadHandler(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  std::vector<std::string> headers;
  messages::EntryReader reader(entry, path, errors);
  reader.options().List({.path = "kafka.headers", .what = "The task headers to publish."}, &headers);
  const TopicOptions options = ReadTopicOptions(reader);
  return [options, headers](const std::string& type, Worker* worker) {
    worker->RegisterRawBatch(type, MakeHandler(options, headers));
    return absl::OkStatus();
  };
}

}  // namespace penstock::relay::kafka
