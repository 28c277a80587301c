#ifndef PENSTOCK_BROKER_SQS_MESSAGES_REDRIVE_POLICY_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_REDRIVE_POLICY_H_

// The queue attributes RedrivePolicy and RedriveAllowPolicy.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

struct RedrivePolicy {
  std::string target;  // the name of the dead-letter queue
  uint32_t max_receive_count = 0;
  std::string text;  // as it was given, except that maxReceiveCount is a number

  bool Matches(std::string_view queue, uint32_t count) const { return target == queue && max_receive_count == count; }
};

absl::StatusOr<RedrivePolicy> ParseRedrivePolicy(std::string_view text);
std::string FormatRedrivePolicy(const std::string& target_arn, uint32_t max_receive_count);

absl::Status CheckRedriveAllowPolicy(std::string_view text);
// REQUIRES: `allow_policy` is valid or empty.
bool AllowsRedriveFrom(std::string_view allow_policy, std::string_view source);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_REDRIVE_POLICY_H_
