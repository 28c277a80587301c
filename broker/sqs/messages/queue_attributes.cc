#include "broker/sqs/messages/queue_attributes.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/json_document.h"
#include "broker/sqs/messages/queue_policy.h"
#include "broker/sqs/messages/redrive_policy.h"
#include "broker/sqs/messages/text.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

constexpr size_t kAttributeValueBytesMax = 20 << 10;
// Stores SendRules::not_before. Clients can neither read nor set it, because it has no AttributeRule.
constexpr char kNotBeforeAttribute[] = "penstock.NotBefore";

struct AttributeRule {
  enum class Kind { kInteger, kBoolean, kChoice, kText, kPolicy, kRedrivePolicy, kRedriveAllowPolicy };

  std::string_view name;
  Kind kind;
  std::string_view initial = {};
  int64_t min = 0;
  int64_t max = 0;
  std::string_view alternative = {};  // of a choice
  bool fifo_only = false;
};
using AttributeKind = AttributeRule::Kind;

constexpr AttributeRule kAttributeRules[] = {
    {"DelaySeconds", AttributeKind::kInteger, "0", 0, kDelaySecondsMax},
    {"MaximumMessageSize", AttributeKind::kInteger, "1048576", 1'024, kMessageBytesMax},
    {"MessageRetentionPeriod", AttributeKind::kInteger, "345600", 1, 1'209'600},
    {"ReceiveMessageWaitTimeSeconds", AttributeKind::kInteger, "0", 0, kWaitSecondsMax},
    {"VisibilityTimeout", AttributeKind::kInteger, "30", 0, kVisibilitySecondsMax},
    {"Policy", AttributeKind::kPolicy},
    {"RedrivePolicy", AttributeKind::kRedrivePolicy},
    {"RedriveAllowPolicy", AttributeKind::kRedriveAllowPolicy},
    {"KmsMasterKeyId", AttributeKind::kText},
    {"KmsDataKeyReusePeriodSeconds", AttributeKind::kInteger, "300", 60, 86'400},
    {"SqsManagedSseEnabled", AttributeKind::kBoolean, "false"},
    {.name = "FifoQueue", .kind = AttributeKind::kBoolean, .initial = "true", .fifo_only = true},
    {.name = "ContentBasedDeduplication", .kind = AttributeKind::kBoolean, .initial = "false", .fifo_only = true},
    {.name = "DeduplicationScope",
     .kind = AttributeKind::kChoice,
     .initial = "queue",
     .alternative = "messageGroup",
     .fifo_only = true},
    {.name = "FifoThroughputLimit",
     .kind = AttributeKind::kChoice,
     .initial = "perQueue",
     .alternative = "perMessageGroupId",
     .fifo_only = true},
};

const AttributeRule* FindAttributeRule(std::string_view name) {
  const auto* found = std::find_if(std::begin(kAttributeRules), std::end(kAttributeRules),
                                   [name](const AttributeRule& rule) { return rule.name == name; });
  return found == std::end(kAttributeRules) ? nullptr : found;
}

int64_t IntegerAttribute(const QueueAttributes& attributes, const std::string& name) {
  return ParseIntegerIn(AttributeOf(attributes, name), 0, INT32_MAX).value_or(0);
}

absl::Status UnknownAttribute(std::string_view name) {
  return Error(ErrorType::kInvalidAttributeName, fmt::format("Unknown Attribute {}.", Excerpt(name)));
}

absl::Status InvalidAttributeValue(std::string_view name, std::string_view reason) {
  return Error(ErrorType::kInvalidAttributeValue,
               fmt::format("Invalid value for the parameter {}. Reason: {}.", name, reason));
}

absl::StatusOr<std::string> NormalizeAttributeValue(const AttributeRule& rule, const std::string& value) {
  switch (rule.kind) {
    case AttributeKind::kInteger:
      if (const auto number = ParseIntegerIn(value, rule.min, rule.max)) return std::to_string(*number);
      return InvalidAttributeValue(rule.name, fmt::format("Must be an integer from {} to {}", rule.min, rule.max));
    case AttributeKind::kBoolean:
      if (std::string lower = absl::AsciiStrToLower(value); lower == "true" || lower == "false") return lower;
      return InvalidAttributeValue(rule.name, "Must be true or false");
    case AttributeKind::kChoice:
      if (value == rule.initial || value == rule.alternative) return value;
      return InvalidAttributeValue(rule.name, fmt::format("Must be {} or {}", rule.initial, rule.alternative));
    case AttributeKind::kPolicy:
      if (ParseJsonObject(value).is_null()) return InvalidAttributeValue(rule.name, "Must be a JSON object");
      break;
    case AttributeKind::kRedrivePolicy: {
      ASSIGN_OR_RETURN(RedrivePolicy policy, ParseRedrivePolicy(value));
      return std::move(policy.text);
    }
    case AttributeKind::kRedriveAllowPolicy:
      RETURN_IF_ERROR(CheckRedriveAllowPolicy(value));
      break;
    case AttributeKind::kText:
      break;
  }
  return value;
}

// Rejects attributes that promise a protection which the broker does not provide.
absl::Status CheckProtections(const QueueAttributes& attributes) {
  if (HasDenyStatement(AttributeOf(attributes, "Policy"))) {
    return InvalidAttributeValue("Policy",
                                 "Penstock does not enforce policies, so a Deny statement would have no effect. Remove "
                                 "it, and restrict access with the broker's access file");
  }
  if (!AttributeOf(attributes, "KmsMasterKeyId").empty()) {
    return InvalidAttributeValue(
        "KmsMasterKeyId", "Penstock does not encrypt messages. Omit the key, and store the data on an encrypted disk");
  }
  return absl::OkStatus();
}

bool HasRedrivePolicy(const QueueSettings& settings, std::string_view text) {
  if (text.empty()) return settings.dead_letter_queue.empty();
  const absl::StatusOr<RedrivePolicy> policy = ParseRedrivePolicy(text);
  return policy.ok() && policy->Matches(settings.dead_letter_queue, settings.retry_policy.max_attempts);
}

bool HasAttribute(const QueueView& queue, const std::string& name, const std::string& value) {
  if (name == "RedrivePolicy") return HasRedrivePolicy(queue.settings, value);
  const std::string_view current = AttributeOf(queue.metadata->attributes, name);
  return name.ends_with("Policy") ? ParseJsonObject(current) == ParseJsonObject(value) : current == value;
}

// Has every valid name. The value is empty if the queue does not have the attribute.
QueueAttributes AllAttributes(const sqs_api::Context& context, const QueueView& queue) {
  const QueueCounters& counters = queue.counters;
  QueueAttributes all = {
      {"QueueArn", QueueArn(context, queue.name)},
      {"ApproximateNumberOfMessages", std::to_string(counters.available)},
      // A message that is hidden with an expired receipt is retryable.
      {"ApproximateNumberOfMessagesNotVisible",
       std::to_string(counters.running + counters.retryable + counters.blocked)},
      {"ApproximateNumberOfMessagesDelayed", std::to_string(counters.scheduled)},
      {"CreatedTimestamp", std::to_string(queue.create_time / kSecond)},
      {"LastModifiedTimestamp", std::to_string(std::max(queue.create_time, queue.metadata->update_time) / kSecond)},
  };
  for (const AttributeRule& rule : kAttributeRules) {
    const std::string name(rule.name);
    all[name] = rule.fifo_only && !IsFifo(queue.name) ? "" : AttributeOf(queue.metadata->attributes, name);
  }
  all["SqsManagedSseEnabled"] = "false";  // a queue of format 5 or 6 may store "true"
  std::string& reuse_period = all["KmsDataKeyReusePeriodSeconds"];
  if (all["KmsMasterKeyId"].empty() && reuse_period == "300") reuse_period.clear();
  if (std::string& redrive = all["RedrivePolicy"]; !HasRedrivePolicy(queue.settings, redrive)) {
    const std::string& target = queue.settings.dead_letter_queue;
    redrive =
        target.empty() ? "" : FormatRedrivePolicy(QueueArn(context, target), queue.settings.retry_policy.max_attempts);
  }
  return all;
}

}  // namespace

std::string_view AttributeOf(const QueueAttributes& attributes, const std::string& name) {
  if (const auto found = attributes.find(name); found != attributes.end()) return found->second;
  const AttributeRule* rule = FindAttributeRule(name);
  return rule != nullptr ? rule->initial : "";
}

Span DurationAttribute(const QueueAttributes& attributes, const std::string& name) {
  return IntegerAttribute(attributes, name) * kSecond;
}

SendRules SendRules::Of(const QueueMetadata& metadata) {
  const QueueAttributes& attributes = metadata.attributes;
  return {.version = metadata.version,
          .message_bytes_max = static_cast<size_t>(IntegerAttribute(attributes, "MaximumMessageSize")),
          .delay = DurationAttribute(attributes, "DelaySeconds"),
          .not_before = ParseIntegerIn(AttributeOf(attributes, kNotBeforeAttribute), 0, INT64_MAX).value_or(0),
          .retention = DurationAttribute(attributes, "MessageRetentionPeriod"),
          .deduplicate_by_content = AttributeOf(attributes, "ContentBasedDeduplication") == "true",
          .deduplicate_per_group = AttributeOf(attributes, "DeduplicationScope") == "messageGroup"};
}

absl::StatusOr<std::string> NormalizeAttribute(std::string_view queue, const std::string& name,
                                               const std::string& value) {
  const AttributeRule* rule = FindAttributeRule(name);
  if (rule == nullptr) return UnknownAttribute(name);
  if (rule->fifo_only && !IsFifo(queue)) {
    if (rule->kind != AttributeKind::kChoice) return UnknownAttribute(name);
    return Error(ErrorType::kInvalidAttributeName,
                 fmt::format("You can specify the {} only when FifoQueue is set to true.", name));
  }
  if (value.size() > kAttributeValueBytesMax || !IsXmlText(value)) {
    return InvalidAttributeValue(name, fmt::format("Must be text of at most {} bytes", kAttributeValueBytesMax));
  }
  if (rule->initial.empty() && (value.empty() || value == "{}")) return std::string();
  return NormalizeAttributeValue(*rule, value);
}

absl::StatusOr<QueueAttributes> ParseQueueAttributes(std::string_view queue, const StringPairs& pairs) {
  QueueAttributes attributes;
  for (const sqs_api::StringPair& pair : pairs) {
    ASSIGN_OR_RETURN(attributes[pair.name()], NormalizeAttribute(queue, pair.name(), pair.value()));
  }
  if (const auto fifo = attributes.extract("FifoQueue"); fifo && fifo.mapped() != "true") {
    return InvalidAttributeValue("FifoQueue", "Modifying queue type is not supported");
  }
  RETURN_IF_ERROR(CheckProtections(attributes));
  attributes.erase("SqsManagedSseEnabled");  // provisioning tools send it by default
  return attributes;
}

absl::StatusOr<QueueAttributes> ParseNewQueue(std::string_view queue, const StringPairs& pairs) {
  bool fifo = false;
  StringPairs others;
  for (const sqs_api::StringPair& pair : pairs) {
    if (pair.name() == "FifoQueue") {
      fifo = absl::EqualsIgnoreCase(pair.value(), "true");
    } else {
      *others.Add() = pair;
    }
  }
  if (IsQueueName(queue) && IsFifo(queue) == fifo) return ParseQueueAttributes(queue, others);
  return InvalidParameter(fifo
                              ? "The name of a FIFO queue can only include alphanumeric characters, hyphens, or "
                                "underscores, must end with .fifo suffix and be 1 to 80 in length."
                              : "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length");
}

absl::StatusOr<QueueMetadataChange> ToMetadataChange(const QueueMetadata& current, QueueAttributes changes) {
  const auto resulting = [&](const std::string& name) {
    return AttributeOf(changes.contains(name) ? changes : current.attributes, name);
  };
  if (resulting("FifoThroughputLimit") == "perMessageGroupId" && resulting("DeduplicationScope") != "messageGroup") {
    return InvalidAttributeValue("FifoThroughputLimit",
                                 "perMessageGroupId requires the DeduplicationScope messageGroup");
  }
  QueueMetadataChange change;
  change.if_version = current.version;
  if (changes.contains("MessageRetentionPeriod")) {
    change.message_retention = DurationAttribute(changes, "MessageRetentionPeriod");
  }
  for (const auto& [name, value] : changes)
    change.attributes[name] = value.empty() ? std::nullopt : std::optional(value);
  return change;
}

void KeepFifoOrder(const QueueView& queue, Time now, QueueMetadataChange* change) {
  const auto delay = change->attributes.find("DelaySeconds");
  if (!IsFifo(queue.name) || delay == change->attributes.end()) return;
  const SendRules old = SendRules::Of(*queue.metadata);
  if (queue.counters.scheduled == 0) {
    change->attributes[kNotBeforeAttribute] = std::nullopt;
  } else if (ParseIntegerIn(delay->second.value_or(""), 0, kDelaySecondsMax).value_or(0) * kSecond < old.delay) {
    // The extra second covers sends that reach the core before this change does.
    change->attributes[kNotBeforeAttribute] = std::to_string(std::max(old.not_before, now + old.delay + kSecond));
  }
}

absl::Status CheckSameAttributes(const QueueView& queue, const QueueAttributes& wanted) {
  for (const auto& [name, value] : wanted) {
    if (HasAttribute(queue, name, value)) continue;
    return Error(ErrorType::kQueueNameExists,
                 "A queue already exists with the same name and a different value for attribute " + name);
  }
  return absl::OkStatus();
}

absl::Status DescribeQueue(const sqs_api::GetQueueAttributesRequest& request, const QueueView& queue,
                           StringPairs* out) {
  const QueueAttributes all = AllAttributes(request.context(), queue);
  const auto& names = request.attribute_names();
  for (const std::string& name : names) {
    if (name != "All" && !all.contains(name)) return UnknownAttribute(name);
  }
  const auto requested = [&](std::string_view name) {
    return std::find(names.begin(), names.end(), name) != names.end();
  };
  for (const auto& [name, value] : all) {
    if (value.empty() || (!requested("All") && !requested(name))) continue;
    sqs_api::StringPair* pair = out->Add();
    pair->set_name(name);
    pair->set_value(value);
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::sqs
