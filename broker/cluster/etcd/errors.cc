#include "broker/cluster/etcd/errors.h"

#include "broker/cluster/channels.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::etcd {

absl::Status Classify(const grpc::Status& status) {
  if (status.ok()) return absl::OkStatus();
  const std::string cause = CauseOf(status);
  for (const std::string_view start : {"user name is empty", "invalid auth token", "authentication failed",
                                       "revision of auth store is old", "revision in header is old"}) {
    if (cause.starts_with(start)) return absl::UnauthenticatedError(cause);
  }
  if (cause.starts_with("permission denied")) return absl::PermissionDeniedError(cause);
  if (cause == "database space exceeded") return absl::ResourceExhaustedError(cause);
  if (cause == "corrupt cluster") return absl::DataLossError(cause);
  if (status.error_code() == grpc::StatusCode::OUT_OF_RANGE) return absl::OutOfRangeError(cause);
  if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED || cause == "context deadline exceeded") {
    return absl::DeadlineExceededError("no response");
  }
  return absl::UnavailableError(cause);
}

std::string ExplainRejection(const absl::Status& status, const ClusterOptions& options) {
  if (absl::IsResourceExhausted(status)) return ExplainAlarm("NOSPACE");
  if (absl::IsDataLoss(status)) return ExplainAlarm("CORRUPT");
  if (absl::IsAlreadyExists(status)) {
    return fmt::format("in etcd, {}. Check whether another program writes it", ToStd(status.message()));
  }
  if (absl::IsPermissionDenied(status)) {
    return fmt::format(
        "etcd denies permission to {}. Give that user a role, and run: etcdctl role grant-permission ROLE --prefix "
        "readwrite /penstock/{}/",
        options.etcd_user.empty() ? "the user named by the common name (CN) of cluster.tls.cert"
                                  : "user " + options.etcd_user,
        options.name);
  }
  if (!absl::IsUnauthenticated(status)) return "";
  if (options.etcd_user.empty()) {
    return "etcd requires authentication. Set cluster.etcd_user and cluster.etcd_password_file, or use a client "
           "certificate whose common name (CN) is an etcd user";
  }
  return fmt::format(
      "etcd authentication failed for user {} ({}). Check cluster.etcd_user and cluster.etcd_password_file; the file "
      "is "
      "read again without a restart",
      options.etcd_user, ToStd(status.message()));
}

std::string ExplainAlarm(std::string_view alarm) {
  if (alarm == "NOSPACE") {
    return "etcd has reached its space quota (alarm NOSPACE), so writes are blocked. Run etcdctl compact REVISION and "
           "etcdctl defrag --cluster, or raise --quota-backend-bytes; then run: etcdctl alarm disarm";
  }
  if (alarm == "CORRUPT") {
    return "etcd has found inconsistent data (alarm CORRUPT), so writes are blocked. Replace the member shown by "
           "etcdctl alarm list; then run: etcdctl alarm disarm";
  }
  return fmt::format("etcd has raised alarm {}. See etcd's log, fix the cause, then run: etcdctl alarm disarm", alarm);
}

}  // namespace penstock::broker::etcd
