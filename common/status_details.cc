#include "common/status_details.h"

#include "common/text.h"
#include "common/utf8.h"
#include "common/version.h"
#include "fmt/format.h"
#include "penstock/internal/v1/error_details.pb.h"

namespace penstock {
namespace {

constexpr std::string_view kTypePrefix = "type.googleapis.com/google.rpc.";
constexpr char kBrokerTooOld[] = "BROKER_TOO_OLD";
constexpr char kLimitReached[] = "LIMIT_REACHED";
constexpr char kNotLeader[] = "NOT_LEADER";
constexpr char kOtherPartition[] = "OTHER_PARTITION";
constexpr char kRowRejected[] = "ROW_REJECTED";
constexpr char kScheduleDeclared[] = "SCHEDULE_DECLARED";
constexpr char kTokenExpired[] = "TOKEN_EXPIRED";

template <class Detail>
void SetDetail(absl::Status& status, const Detail& detail) {
  status.SetPayload(ToAbsl(std::string(kTypePrefix).append(detail.GetDescriptor()->name())),
                    absl::Cord(detail.SerializeAsString()));
}

template <class Detail>
std::optional<Detail> GetDetail(const absl::Status& status) {
  auto payload = status.GetPayload(ToAbsl(std::string(kTypePrefix).append(Detail::descriptor()->name())));
  Detail detail;
  if (!payload.has_value() || !detail.ParseFromString(std::string(*payload))) return std::nullopt;
  return detail;
}

// `value` is left out if it is empty.
absl::Status WithReason(absl::Status status, const char* reason, const char* key, std::string_view value) {
  internal::v1::ErrorInfo info;
  info.set_reason(reason);
  info.set_domain(std::string(kErrorDomain));
  if (!value.empty()) (*info.mutable_metadata())[key] = std::string(value);
  SetDetail(status, info);
  return status;
}

std::optional<std::string> ValueOfReason(const absl::Status& status, const char* reason, const char* key) {
  auto detail = GetDetail<internal::v1::ErrorInfo>(status);
  if (!detail || detail->reason() != reason) return std::nullopt;
  return (*detail->mutable_metadata())[key];
}

}  // namespace

absl::Status InvalidField(std::string_view field, std::string_view problem) {
  // It may quote what it is about, or a part of that.
  std::string text(problem);
  CleanUtf8(&text);
  absl::Status status = absl::InvalidArgumentError(fmt::format("{}: {}", field, text));
  internal::v1::BadRequest detail;
  auto* violation = detail.add_field_violations();
  violation->set_field(std::string(field));
  violation->set_description(text);
  SetDetail(status, detail);
  return status;
}

absl::Status FieldOverLimit(std::string_view field, std::string_view problem, std::string_view limit) {
  return WithReason(InvalidField(field, problem), kLimitReached, "limit", limit);
}

absl::Status LimitReached(std::string_view limit, std::string_view message, std::optional<absl::Duration> retry_after) {
  absl::Status status = WithReason(absl::ResourceExhaustedError(ToAbsl(message)), kLimitReached, "limit", limit);
  if (retry_after) {
    internal::v1::RetryInfo retry;
    retry.mutable_retry_delay()->set_seconds(absl::ToInt64Seconds(*retry_after));
    retry.mutable_retry_delay()->set_nanos(
        static_cast<int>(absl::ToInt64Nanoseconds(*retry_after - absl::Seconds(retry.retry_delay().seconds()))));
    SetDetail(status, retry);
  }
  return status;
}

absl::Status NotLeader(std::string_view message, std::string_view leader) {
  return WithReason(absl::UnavailableError(ToAbsl(message)), kNotLeader, "leader", leader);
}

std::optional<std::string> LeaderOf(const absl::Status& status) { return ValueOfReason(status, kNotLeader, "leader"); }

absl::Status OtherPartition(std::string_view message, std::string_view placement) {
  return WithReason(absl::FailedPreconditionError(ToAbsl(message)), kOtherPartition, "partitions", placement);
}

std::optional<std::string> PlacementOf(const absl::Status& status) {
  return ValueOfReason(status, kOtherPartition, "partitions");
}

absl::Status BrokerIsOlder(std::string_view broker) {
  const std::string message = fmt::format(
      "the broker at {} is older than this client (Penstock {}); upgrade the broker first, and in a cluster all "
      "brokers",
      broker, kVersion);
  return WithReason(absl::FailedPreconditionError(message), kBrokerTooOld, "broker", broker);
}

bool IsBrokerOlder(const absl::Status& status) { return ValueOfReason(status, kBrokerTooOld, "broker").has_value(); }

absl::Status EndedByTokenExpiry() {
  return WithReason(absl::UnavailableError("the token has expired; reconnect"), kTokenExpired, "", "");
}

bool IsEndedByTokenExpiry(const absl::Status& status) { return ValueOfReason(status, kTokenExpired, "").has_value(); }

absl::Status RowRejected(std::string_view message) {
  return WithReason(absl::FailedPreconditionError(ToAbsl(message)), kRowRejected, "", "");
}

absl::Status ScheduleDeclared(std::string_view message) {
  return WithReason(absl::FailedPreconditionError(ToAbsl(message)), kScheduleDeclared, "", "");
}

std::string FieldOf(const absl::Status& status) {
  auto detail = GetDetail<internal::v1::BadRequest>(status);
  return detail && detail->field_violations_size() > 0 ? detail->field_violations(0).field() : "";
}

std::string LimitOf(const absl::Status& status) {
  auto detail = GetDetail<internal::v1::ErrorInfo>(status);
  if (!detail) return "";
  auto found = detail->metadata().find("limit");
  return found == detail->metadata().end() ? "" : found->second;
}

std::optional<absl::Duration> RetryAfterOf(const absl::Status& status) {
  auto detail = GetDetail<internal::v1::RetryInfo>(status);
  if (!detail) return std::nullopt;
  return absl::Seconds(detail->retry_delay().seconds()) + absl::Nanoseconds(detail->retry_delay().nanos());
}

}  // namespace penstock
