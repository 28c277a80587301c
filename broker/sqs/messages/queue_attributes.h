#ifndef PENSTOCK_BROKER_SQS_MESSAGES_QUEUE_ATTRIBUTES_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_QUEUE_ATTRIBUTES_H_

// Queue attributes. QueueMetadata stores the attributes that were set, and the rest have their defaults. Two
// are derived instead: FifoQueue from the name, and RedrivePolicy from the settings, which the native API also changes.

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/core/effects.h"
#include "broker/model/queue_metadata.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

inline constexpr size_t kMessageBytesMax = 1 << 20;
inline constexpr int64_t kDelaySecondsMax = 900;
inline constexpr int64_t kWaitSecondsMax = 20;
inline constexpr int64_t kVisibilitySecondsMax = pull::kMaxVisibility / kSecond;

using StringPairs = google::protobuf::RepeatedPtrField<sqs_api::StringPair>;
// Validated and normalized. In a change, an empty value removes the attribute.
using QueueAttributes = std::map<std::string, std::string>;

// These return the default if the attribute is not set.
std::string_view AttributeOf(const QueueAttributes& attributes, const std::string& name);
Span DurationAttribute(const QueueAttributes& attributes, const std::string& name);

// The attributes that a send depends on.
struct SendRules {
  static SendRules Of(const QueueMetadata& metadata);

  uint64_t version = 0;  // QueueMetadata::version
  size_t message_bytes_max = 0;
  Span delay = 0;
  Time not_before = 0;  // see KeepFifoOrder
  Span retention = 0;
  bool deduplicate_by_content = false;
  bool deduplicate_per_group = false;
};

// For SetQueueAttributes.
absl::StatusOr<QueueAttributes> ParseQueueAttributes(std::string_view queue, const StringPairs& pairs);
// For CreateQueue; also checks the name.
absl::StatusOr<QueueAttributes> ParseNewQueue(std::string_view queue, const StringPairs& pairs);
absl::StatusOr<std::string> NormalizeAttribute(std::string_view queue, const std::string& name,
                                               const std::string& value);
// Also checks the rules that involve several attributes.
absl::StatusOr<QueueMetadataChange> ToMetadataChange(const QueueMetadata& current, QueueAttributes changes);
// If `change` lowers the delay of a FIFO queue, makes new messages wait for those that were sent with the old delay.
void KeepFifoOrder(const QueueView& queue, Time now, QueueMetadataChange* change);
// Fails with QueueNameExists if one of `wanted` differs.
absl::Status CheckSameAttributes(const QueueView& queue, const QueueAttributes& wanted);
absl::Status DescribeQueue(const sqs_api::GetQueueAttributesRequest& request, const QueueView& queue, StringPairs* out);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_QUEUE_ATTRIBUTES_H_
