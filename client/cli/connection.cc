#include "client/cli/connection.h"

#include <algorithm>
#include <cstdio>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/time/clock.h"
#include "client/call_status.h"
#include "client/cli/exit_code.h"
#include "common/grpc/grpc_time.h"
#include "common/status_details.h"
#include "common/units.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// For so long a leader is looked for among brokers that answer.
constexpr absl::Duration kTakeover = absl::Seconds(4);

bool Contains(const std::string& text, const char* part) { return text.find(part) != std::string::npos; }

// The broker's limit if gRPC's message says that the broker, not this side, received more than it takes; otherwise 0.
uint64_t MessageLimit(const std::string& message, size_t request_bytes) {
  const size_t at = message.find("eceived message larger than max (");
  if (at == std::string::npos) return 0;
  unsigned long long bytes = 0;
  unsigned long long limit = 0;
  if (std::sscanf(message.c_str() + message.find('(', at), "(%llu vs. %llu)", &bytes, &limit) != 2) return 0;
  return bytes == request_bytes ? limit : 0;
}

// The path of the first string field that is not UTF-8, which the broker could not parse. Empty if there is none.
std::string FindInvalidText(const google::protobuf::Message& message) {
  using google::protobuf::FieldDescriptor;
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    const bool repeated = field->is_repeated();
    for (int i = 0; i < (repeated ? reflection.FieldSize(message, field) : 1); ++i) {
      if (field->type() == FieldDescriptor::TYPE_STRING) {
        const std::string text =
            repeated ? reflection.GetRepeatedString(message, field, i) : reflection.GetString(message, field);
        if (!IsUtf8(text)) return std::string(field->name());
      } else if (field->type() == FieldDescriptor::TYPE_MESSAGE) {
        const std::string inner = FindInvalidText(repeated ? reflection.GetRepeatedMessage(message, field, i)
                                                           : reflection.GetMessage(message, field));
        if (!inner.empty()) return std::string(field->name()) + (field->is_map() ? "" : "." + inner);
      }
    }
  }
  return "";
}

}  // namespace

std::string WhyNotConnected(const std::string& message) {
  if (const size_t at = message.find(kTlsProblem); at != std::string::npos) return message.substr(at);
  if (Contains(message, "DNS resolution failed")) return "no such host; check --endpoint";
  if (Contains(message, "andshake")) {
    return "the TLS handshake failed; check --tls-ca, --tls-cert and --tls-key, and that the broker uses TLS";
  }
  if (Contains(message, "http1.x"))
    return "this port serves HTTP, not gRPC; use the broker's gRPC port (7420 by default)";
  std::string cause = message.substr(message.rfind(": ") == std::string::npos ? 0 : message.rfind(": ") + 2);
  if (!cause.empty()) cause[0] = absl::ascii_tolower(static_cast<unsigned char>(cause[0]));
  return cause + "; check that penstock-broker is running, or set another address with --endpoint or PENSTOCK_ENDPOINT";
}

namespace {

absl::Status ExplainFailure(const Way& way, const absl::Status& plain, size_t request_bytes, absl::Duration timeout) {
  const std::string message(plain.message());
  const auto with = [&](const std::string& text) { return absl::Status(plain.code(), text); };
  switch (plain.code()) {
    case absl::StatusCode::kUnavailable:
      if (way.moved()) {
        return with(fmt::format(
            "{} stopped responding and now has another IP address; the outcome is unknown; try again", way.broker()));
      }
      if (way.channel().GetState(false) != GRPC_CHANNEL_READY) {
        return with(
            fmt::format("cannot reach the broker at {}: {}", way.broker(),
                        WhyNotConnected(std::string(way.maker().Explain(plain, timeout).value_or(plain).message()))));
      }
      return with(fmt::format("the broker at {} is not available: {}; try again", way.broker(), message));
    case absl::StatusCode::kDeadlineExceeded:
      if (way.channel().GetState(false) != GRPC_CHANNEL_READY) {
        return with(fmt::format("cannot reach the broker at {} within {}; check --endpoint, or raise --timeout",
                                way.broker(), penstock::FormatDuration(timeout)));
      }
      return with(
          fmt::format("the broker at {} did not respond within {}; the request may still take effect; raise --timeout",
                      way.broker(), penstock::FormatDuration(timeout)));
    case absl::StatusCode::kUnauthenticated:
      return with(message + "; provide a token with --token-file, PENSTOCK_TOKEN_FILE or PENSTOCK_TOKEN");
    case absl::StatusCode::kUnimplemented:
      return with(fmt::format("{} does not support this request; check that it is an up-to-date Penstock broker ({})",
                              way.broker(), message));
    case absl::StatusCode::kResourceExhausted:
      if (const std::string limit = LimitOf(plain); !limit.empty()) {
        // Others are a queue's own.
        const bool listed = limit.find('.') != std::string::npos;
        return with(fmt::format("{} (limit {}; see penstock {})", message, limit, listed ? "limits" : "queue get"));
      }
      // gRPC refuses it before the broker sees it. What is too large was in the arguments.
      if (const uint64_t limit = MessageLimit(message, request_bytes); limit > 0) {
        return absl::InvalidArgumentError(
            fmt::format("the request is {}, which exceeds the broker's maximum message size of {} (limit "
                        "limits.message; see penstock limits)",
                        FormatSize(request_bytes), FormatSize(limit)));
      }
      return plain;
    default:
      return plain;
  }
}

}  // namespace

ExitCode ExitCodeOf(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return kExitOk;
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kOutOfRange:
      return kExitUsage;
    case absl::StatusCode::kNotFound:
      return kExitNotFound;
    case absl::StatusCode::kUnauthenticated:
    case absl::StatusCode::kPermissionDenied:
      return kExitDenied;
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kDeadlineExceeded:
      return kExitUnavailable;
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kAborted:
      return kExitPrecondition;
    default:
      return kExitFailed;
  }
}

absl::StatusOr<std::unique_ptr<Connection>> Connection::Open(const ClientOptions& options, BrokerVersion version) {
  ChannelOptions connection;
  connection.broker = options.broker;
  connection.reconnect_max = absl::Seconds(1);
  connection.tls = {{"--tls-ca", options.ca_file},
                    {"--tls-cert", options.cert_file},
                    {"--tls-key", options.key_file},
                    options.server_name,
                    options.tls};
  connection.token_file = options.token_file;
  // Without a port gRPC takes 443, where a proxy may stand.
  if (connection.broker.find_first_of(":,; ") == std::string::npos) connection.broker += ":443";
  ASSIGN_OR_RETURN(std::shared_ptr<Route> route, Route::Open(std::move(connection)));
  return std::unique_ptr<Connection>(new Connection(options, version, std::move(route)));
}

absl::Status Connection::Ask(const google::protobuf::Message& request, absl::Duration timeout,
                             absl::FunctionRef<grpc::Status(Way&, grpc::ClientContext*)> rpc) {
  if (const std::string field = FindInvalidText(request); !field.empty()) return InvalidField(field, "must be UTF-8");
  const size_t request_bytes = request.ByteSizeLong();
  const absl::Duration deadline = ElapsedNow() + timeout;
  absl::Duration search_ends = ElapsedNow() + std::min(timeout / 2, kTakeover);
  absl::Status refusal;  // of the last broker that did not lead
  std::string unreached;
  while (true) {
    const Route::Attempt attempt = route_->Current();
    const absl::Duration began = ElapsedNow();
    bool is_sent = attempt->AwaitAttempt(deadline - began);
    if (attempt->moved()) continue;
    // A call to learn the cause would wait through another timeout.
    const bool timed_out = !is_sent && route_->in_cluster() && ElapsedNow() < deadline &&
                           ElapsedNow() - began >= ConnectTimeout::kInitial * 0.9;
    MonitoredContext context(attempt->monitor());
    context.set_deadline(GrpcDeadline(deadline - ElapsedNow()));
    absl::Status status = timed_out ? absl::UnavailableError("the connection timed out") : absl::OkStatus();
    if (status.ok() && broker_version_ == BrokerVersion::kCurrent) status = CheckProtocolOnce(*attempt.way, deadline);
    is_sent = is_sent && status.ok();
    if (status.ok()) status = CallStatus(rpc(*attempt.way, &context));
    if (status.ok()) {
      route_->OnResponse(attempt, context);
      has_succeeded_ = true;
      return status;
    }
    const Route::Next next = absl::IsUnavailable(status) ? route_->OnFailure(attempt, status) : Route::Next();
    const bool slow = route_->connects_slowly();
    if (slow) search_ends = deadline;
    if (LeaderOf(status)) {
      refusal = status;
    } else if (is_sent || !absl::IsUnavailable(status) || (refusal.ok() && !next.untried && !slow)) {
      return ExplainFailure(*attempt.way, status, request_bytes, timeout);
    } else if (LeaderOf(refusal) == attempt->broker()) {
      unreached = "; " + std::string(ExplainFailure(*attempt.way, status, request_bytes, timeout).message());
    }
    if (!refusal.ok() && ElapsedNow() >= search_ends) {
      return absl::UnavailableError(std::string(refusal.message()) + (LeaderOf(refusal)->empty() ? "" : unreached));
    }
    absl::SleepFor(next.pause_max);
  }
}

}  // namespace penstock::cli
