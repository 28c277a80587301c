#ifndef PENSTOCK_BROKER_MODEL_QUEUE_METADATA_H_
#define PENSTOCK_BROKER_MODEL_QUEUE_METADATA_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "broker/model/types.h"

namespace penstock::broker {

// The header in which a dead-lettered task names the queue that it came from.
inline constexpr char kDeadLetterSourceHeader[] = "penstock-dead-letter-source";
// The header that records the unique key which a dead-lettered or moved task has left behind.
inline constexpr char kFormerUniqueKeyHeader[] = "penstock-unique-key";
// The header in which the SQS endpoint names the principal that sent a message.
inline constexpr char kSenderHeader[] = "penstock-sqs-sender";

// What the SQS endpoint stores with a queue.
struct QueueMetadata {
  static constexpr size_t kTagsMax = 50;

  std::map<std::string, std::string> attributes;
  std::map<std::string, std::string> tags;
  // The life_timeout of tasks that are dead-lettered or moved into the queue, and of those with follows_retention; 0:
  // none.
  Span message_retention = 0;
  // The wall time of the last change of attributes or retention; 0: never.
  Time update_time = 0;
  // A hash of attributes and retention; 0: there are none. Commands use it to detect an outdated copy.
  uint64_t version = 0;

  static const std::shared_ptr<const QueueMetadata>& Empty() {
    static const auto* const empty = new std::shared_ptr<const QueueMetadata>(std::make_shared<QueueMetadata>());
    return *empty;
  }
};

// Entries that are not listed stay unchanged, and nullopt removes one.
struct QueueMetadataChange {
  using Entries = std::map<std::string, std::optional<std::string>>;
  Entries attributes;
  Entries tags;
  std::optional<Span> message_retention;
  // The command fails with Aborted unless the queue has this QueueMetadata::version.
  std::optional<uint64_t> if_version;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_QUEUE_METADATA_H_
