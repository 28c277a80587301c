#ifndef PENSTOCK_COMMON_STATUS_DETAILS_H_
#define PENSTOCK_COMMON_STATUS_DETAILS_H_

// Statuses with the google.rpc details (AIP-193) that Penstock's errors carry.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace penstock {

// The domain of every ErrorInfo of Penstock.
inline constexpr std::string_view kErrorDomain = "penstock.dev";

// INVALID_ARGUMENT whose BadRequest detail names `field`; the message is "`field`: `problem`".
absl::Status InvalidField(std::string_view field, std::string_view problem);

// InvalidField for a field that goes over `limit` (an option of the broker's): an ErrorInfo detail names that too.
absl::Status FieldOverLimit(std::string_view field, std::string_view problem, std::string_view limit);

// RESOURCE_EXHAUSTED whose ErrorInfo detail names `limit` (an option, for instance "limits.queues") and whose RetryInfo
// says when to try again; absent: trying again is of no use until somebody acts.
absl::Status LimitReached(std::string_view limit, std::string_view message,
                          std::optional<absl::Duration> retry_after = std::nullopt);

// UNAVAILABLE of a broker of a cluster that has done nothing, because it does not lead. Its ErrorInfo detail has the
// reason NOT_LEADER, and names `leader`, a host:port, unless that is empty.
absl::Status NotLeader(std::string_view message, std::string_view leader);
// The leader that NotLeader named, which may be empty. Absent: it is another status.
std::optional<std::string> LeaderOf(const absl::Status& status);

// FAILED_PRECONDITION of an enqueue stream that has a task of another partition. Its ErrorInfo detail has the reason
// OTHER_PARTITION, and `placement`, as Placement::text gives it.
absl::Status OtherPartition(std::string_view message, std::string_view placement);
// That placement. Absent: it is another status.
std::optional<std::string> PlacementOf(const absl::Status& status);

// FAILED_PRECONDITION of a client that refuses the broker at `broker` before it has sent it a request. Its ErrorInfo
// detail has the reason BROKER_TOO_OLD.
absl::Status BrokerIsOlder(std::string_view broker);
bool IsBrokerOlder(const absl::Status& status);

// FAILED_PRECONDITION of a wait for an outbox row that the relay has rejected. Its ErrorInfo detail has the reason
// ROW_REJECTED.
absl::Status RowRejected(std::string_view message);

// FAILED_PRECONDITION of a change to a schedule that a worker declares. Its ErrorInfo detail has the reason
// SCHEDULE_DECLARED.
absl::Status ScheduleDeclared(std::string_view message);

// UNAVAILABLE of a stream or wait that has outlived its token. Its ErrorInfo detail has the reason TOKEN_EXPIRED. The
// broker is healthy, so a client reconnects to it with a new token.
absl::Status EndedByTokenExpiry();
bool IsEndedByTokenExpiry(const absl::Status& status);

// The field that InvalidField named, or empty.
std::string FieldOf(const absl::Status& status);
// The limit that LimitReached or FieldOverLimit named, or empty.
std::string LimitOf(const absl::Status& status);
// The RetryInfo of a status, if it has one.
std::optional<absl::Duration> RetryAfterOf(const absl::Status& status);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_STATUS_DETAILS_H_
