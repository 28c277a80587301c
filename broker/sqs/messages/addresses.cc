#include "broker/sqs/messages/addresses.h"

#include <vector>

#include "absl/strings/str_split.h"
#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/text.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {

bool IsQueueName(std::string_view name) {
  return name.size() <= 80 && IsIdentifier(IsFifo(name) ? name.substr(0, name.rfind('.')) : name);
}

std::string_view NameInUrl(std::string_view url) {
  if (url.ends_with('/')) url.remove_suffix(1);
  return url.substr(url.rfind('/') + 1);
}

absl::StatusOr<std::string_view> ParseQueueUrl(std::string_view url) {
  if (url.empty()) return MissingParameter("QueueUrl");
  const std::string_view name = NameInUrl(url);
  if (!IsQueueName(name)) return QueueDoesNotExist();
  return name;
}

std::string NameInArn(std::string_view arn) {
  const std::vector<std::string> parts = absl::StrSplit(ToAbsl(arn), absl::MaxSplits(':', 5));
  return parts.size() == 6 && parts[0] == "arn" && parts[2] == "sqs" && IsQueueName(parts[5]) ? parts[5] : "";
}

std::string QueueUrl(const sqs_api::Context& context, std::string_view queue) {
  return fmt::format("{}/{}/{}", context.base_url(), context.account(), queue);
}

std::string QueueArn(const sqs_api::Context& context, std::string_view queue) {
  const std::string& region = context.region();
  std::string_view aws_partition = "aws";
  if (region.starts_with("cn-")) aws_partition = "aws-cn";
  if (region.starts_with("us-gov-")) aws_partition = "aws-us-gov";
  return fmt::format("arn:{}:sqs:{}:{}:{}", aws_partition, region, context.account(), queue);
}

}  // namespace penstock::broker::sqs
