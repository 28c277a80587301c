#include "broker/sqs/messages/to_task.h"

#include "absl/strings/escaping.h"
#include "broker/api/fields.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/json_document.h"
#include "broker/sqs/messages/task_headers.h"
#include "broker/sqs/messages/text.h"
#include "common/crypto/digest.h"
#include "common/names.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

constexpr Span kDeduplicationWindow = 5 * kMinute;
constexpr size_t kTraceHeaderBytesMax = 1 << 10;
constexpr char kWrongQueueType[] = "The request include parameter that is not valid for this queue type";

absl::Status StoreBody(const SendRules& rules, const SentMessage& message, v1::TaskSpec* task) {
  if (message.body.empty()) return MissingParameter("MessageBody");
  if (message.size() > rules.message_bytes_max) {
    return InvalidParameter(fmt::format(
        "One or more parameters are invalid. Reason: Message must be shorter than {} bytes.", rules.message_bytes_max));
  }
  if (!IsXmlText(message.body)) {
    return Error(ErrorType::kInvalidMessageContents,
                 "Invalid characters found. Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to "
                 "#xFFFD | #x10000 to #x10FFFF");
  }
  task->set_payload(message.body);
  return absl::OkStatus();
}

absl::Status StoreTimes(const Envelope& envelope, const SentMessage& message, v1::TaskSpec* task) {
  Span delay = envelope.rules.delay;
  if (message.delay_seconds) {
    const int64_t seconds = *message.delay_seconds;
    if (seconds < 0 || seconds > kDelaySecondsMax) {
      return InvalidParameter("DelaySeconds", std::to_string(seconds), "DelaySeconds must be >= 0 and <= 900");
    }
    if (!IsFifo(envelope.queue)) {
      delay = seconds * kSecond;
    } else if (seconds != 0) {
      return InvalidParameter("DelaySeconds", std::to_string(seconds), kWrongQueueType);
    }
  }
  if (delay > 0) SetDuration(delay, task->mutable_delay());
  SetDuration(envelope.rules.retention, task->mutable_life_timeout());
  return absl::OkStatus();
}

absl::Status StoreIds(const Envelope& envelope, const SentMessage& message, v1::TaskSpec* task) {
  const std::string* const explicit_id = message.deduplication_id;
  if (message.group_id != nullptr) {
    RETURN_IF_ERROR(CheckToken("MessageGroupId", *message.group_id));
    *(IsFifo(envelope.queue) ? task->mutable_key() : task->mutable_group()) = *message.group_id;
  }
  if (!IsFifo(envelope.queue)) {
    if (explicit_id != nullptr) return InvalidParameter("MessageDeduplicationId", *explicit_id, kWrongQueueType);
    return absl::OkStatus();
  }
  if (explicit_id != nullptr) RETURN_IF_ERROR(CheckToken("MessageDeduplicationId", *explicit_id));
  std::string& key = *task->mutable_unique_key()->mutable_key();
  key = explicit_id != nullptr ? *explicit_id : HexSha256(message.body);
  if (envelope.rules.deduplicate_per_group) {
    (*task->mutable_headers())[kDeduplicationIdHeader] = key;
    // Both IDs together can exceed the size of a unique key. Neither can contain a space.
    key = "group " + HexSha256(task->key() + " " + key);
  }
  SetDuration(kDeduplicationWindow, task->mutable_unique_key()->mutable_window());
  return absl::OkStatus();
}

absl::Status ApplySpecialAttribute(const std::string& name, const std::string& value, v1::TaskSpec* task) {
  if (IsReservedHeader(name)) {
    return InvalidParameter(fmt::format("The message attribute name '{}' is reserved. Use another name.", name));
  }
  if (name == kTypeAttribute) {
    if (!ProblemOfName(value).empty()) {
      return InvalidParameter(name, value, "A task type must be a string with 1 to 256 of A-Z a-z 0-9 . _ : - /");
    }
    task->set_type(value);
  }
  return absl::OkStatus();
}

absl::Status StoreAttributes(const MessageAttributes& attributes, v1::TaskSpec* task) {
  RETURN_IF_ERROR(CheckMessageAttributes(attributes));
  nlohmann::json types;
  for (const sqs_api::MessageAttributePair& attribute : attributes) {
    const sqs_api::MessageAttributeValue& value = attribute.value();
    RETURN_IF_ERROR(ApplySpecialAttribute(attribute.name(), value.string_value(), task));
    std::string& header = (*task->mutable_headers())[attribute.name()];
    switch (BaseTypeOf(value.data_type())) {
      case BaseType::kBinary:
        header = absl::Base64Escape(value.binary_value());
        break;
      case BaseType::kNumber:
        header = NormalizeNumber(value.string_value()).value_or(value.string_value());
        break;
      default:
        header = value.string_value();
    }
    if (value.data_type() != "String") types[attribute.name()] = value.data_type();
  }
  if (!types.empty()) (*task->mutable_headers())[kDataTypesHeader] = PrintJson(types);
  return absl::OkStatus();
}

absl::Status StoreSystemAttributes(const Envelope& envelope, const MessageAttributes& attributes, v1::TaskSpec* task) {
  RETURN_IF_ERROR(CheckMessageAttributes(attributes));
  std::string_view trace = envelope.trace_header;
  for (const sqs_api::MessageAttributePair& attribute : attributes) {
    if (attribute.name() != "AWSTraceHeader" || attribute.value().data_type() != "String") {
      return InvalidParameter("MessageSystemAttributes", attribute.name(),
                              "Only AWSTraceHeader of type String is supported");
    }
    trace = attribute.value().string_value();
  }
  if (!trace.empty()) {
    if (trace.size() > kTraceHeaderBytesMax || !IsXmlText(trace)) {
      return InvalidParameter("AWSTraceHeader", trace, "Must be text of at most 1024 bytes");
    }
    (*task->mutable_headers())[kTraceHeader] = trace;
  }
  if (!envelope.sender.empty()) (*task->mutable_headers())[kSenderHeader] = envelope.sender;
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckFifoIds(const Envelope& envelope, const SentMessage& message) {
  if (!IsFifo(envelope.queue)) return absl::OkStatus();
  if (message.group_id == nullptr) return MissingParameter("MessageGroupId");
  if (message.deduplication_id != nullptr || envelope.rules.deduplicate_by_content) return absl::OkStatus();
  return InvalidParameter(
      "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly");
}

absl::Status ToTask(const Envelope& envelope, const SentMessage& message, v1::TaskSpec* task) {
  *task->mutable_queue() = envelope.queue;
  task->set_type(kDefaultTaskType);
  RETURN_IF_ERROR(StoreBody(envelope.rules, message, task));
  RETURN_IF_ERROR(StoreTimes(envelope, message, task));
  RETURN_IF_ERROR(StoreIds(envelope, message, task));
  RETURN_IF_ERROR(StoreAttributes(message.attributes, task));
  return StoreSystemAttributes(envelope, message.system_attributes, task);
}

}  // namespace penstock::broker::sqs
