#ifndef PENSTOCK_BROKER_SQS_MESSAGES_TO_TASK_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_TO_TASK_H_

// Validates a sent message and converts it to a task.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/sqs/messages/message_attributes.h"
#include "broker/sqs/messages/queue_attributes.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::sqs {

// A view of a SendMessageRequest or of one entry of a batch.
struct SentMessage {
  template <class Source>
  explicit SentMessage(const Source& source)
      : body(source.message_body()),
        attributes(source.message_attributes()),
        system_attributes(source.message_system_attributes()) {
    if (source.has_delay_seconds()) delay_seconds = source.delay_seconds();
    if (source.has_message_group_id()) group_id = &source.message_group_id();
    if (source.has_message_deduplication_id()) deduplication_id = &source.message_deduplication_id();
  }

  size_t size() const { return body.size() + SizeOfAttributes(attributes); }

  const std::string& body;
  const MessageAttributes& attributes;
  const MessageAttributes& system_attributes;
  std::optional<int64_t> delay_seconds;
  const std::string* group_id = nullptr;
  const std::string* deduplication_id = nullptr;
};

// What the messages of one request share.
struct Envelope {
  std::string_view queue;
  SendRules rules;
  std::string_view sender;  // empty: anonymous
  std::string_view trace_header;
};

// Checks that a message for a FIFO queue has its required IDs. Unlike ToTask's errors, these fail an entire batch.
absl::Status CheckFifoIds(const Envelope& envelope, const SentMessage& message);
// REQUIRES: CheckFifoIds has passed.
absl::Status ToTask(const Envelope& envelope, const SentMessage& message, v1::TaskSpec* task);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_TO_TASK_H_
