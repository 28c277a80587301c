#ifndef PENSTOCK_BROKER_SQS_MESSAGES_ADDRESSES_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_ADDRESSES_H_

// Queue names, URLs and ARNs. Only the name identifies a queue; the host, region and account are not checked.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

inline bool IsFifo(std::string_view queue) { return queue.ends_with(".fifo"); }
bool IsQueueName(std::string_view name);

// The last segment, which may not be a valid name. A bare name is its own URL.
std::string_view NameInUrl(std::string_view url);
// The same, validated.
absl::StatusOr<std::string_view> ParseQueueUrl(std::string_view url);
// Empty unless `arn` is the ARN of a queue.
std::string NameInArn(std::string_view arn);

std::string QueueUrl(const sqs_api::Context& context, std::string_view queue);
std::string QueueArn(const sqs_api::Context& context, std::string_view queue);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_ADDRESSES_H_
