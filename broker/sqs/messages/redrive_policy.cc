#include "broker/sqs/messages/redrive_policy.h"

#include <algorithm>
#include <optional>

#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/json_document.h"
#include "broker/sqs/messages/text.h"

namespace penstock::broker::sqs {
namespace {

std::string NameInArnValue(const nlohmann::json& arn) {
  return arn.is_string() ? NameInArn(arn.get<std::string>()) : "";
}

}  // namespace

absl::StatusOr<RedrivePolicy> ParseRedrivePolicy(std::string_view text) {
  const auto invalid = [text](std::string_view reason) { return InvalidParameter("RedrivePolicy", text, reason); };
  nlohmann::json json = ParseJsonObject(text);
  if (json.is_null()) return invalid("Redrive policy is not a valid JSON map");
  for (const char* member : {"deadLetterTargetArn", "maxReceiveCount"}) {
    if (json.contains(member)) continue;
    return invalid(std::string("Redrive policy does not contain mandatory attribute: ") + member);
  }
  if (json.size() > 2)
    return invalid("Only following attributes are supported: [deadLetterTargetArn, maxReceiveCount]");
  const std::string arn = StringMember(json, "deadLetterTargetArn");
  RedrivePolicy policy;
  policy.target = NameInArn(arn);
  if (policy.target.empty()) return invalid("Invalid value for deadLetterTargetArn");
  const nlohmann::json& count = json["maxReceiveCount"];
  const std::string digits = count.is_string() ? count.get<std::string>() : PrintJson(count);
  const std::optional<int64_t> parsed = ParseIntegerIn(digits, 1, 1'000);
  if (!parsed) {
    return invalid("Invalid value for maxReceiveCount: " + Excerpt(digits) +
                   ", valid values are from 1 to 1000 both inclusive");
  }
  policy.max_receive_count = static_cast<uint32_t>(*parsed);
  policy.text = count.is_string() ? FormatRedrivePolicy(arn, policy.max_receive_count) : std::string(text);
  return policy;
}

std::string FormatRedrivePolicy(const std::string& target_arn, uint32_t max_receive_count) {
  return PrintJson({{"deadLetterTargetArn", target_arn}, {"maxReceiveCount", max_receive_count}});
}

absl::Status CheckRedriveAllowPolicy(std::string_view text) {
  const auto invalid = [text](std::string_view reason) { return InvalidParameter("RedriveAllowPolicy", text, reason); };
  nlohmann::json json = ParseJsonObject(text);
  const std::string permission = StringMember(json, "redrivePermission");
  if (permission != "allowAll" && permission != "denyAll" && permission != "byQueue") {
    return invalid("Must be a JSON object whose redrivePermission is allowAll, denyAll or byQueue");
  }
  const nlohmann::json& sources = json["sourceQueueArns"];  // adds it if it is absent
  if (json.size() > 2) return invalid("Only redrivePermission and sourceQueueArns are supported");
  if (permission != "byQueue") {
    return sources.empty() ? absl::OkStatus() : invalid("sourceQueueArns requires the redrivePermission byQueue");
  }
  const auto is_arn = [](const nlohmann::json& arn) { return !NameInArnValue(arn).empty(); };
  if (!sources.is_array() || sources.empty() || sources.size() > 10 ||
      !std::all_of(sources.begin(), sources.end(), is_arn)) {
    return invalid("sourceQueueArns must list 1 to 10 queue ARNs");
  }
  return absl::OkStatus();
}

bool AllowsRedriveFrom(std::string_view allow_policy, std::string_view source) {
  nlohmann::json json = ParseJsonObject(allow_policy);
  if (allow_policy.empty() || StringMember(json, "redrivePermission") == "allowAll") return true;
  const nlohmann::json& sources = json["sourceQueueArns"];
  return std::any_of(sources.begin(), sources.end(),
                     [source](const nlohmann::json& arn) { return NameInArnValue(arn) == source; });
}

}  // namespace penstock::broker::sqs
