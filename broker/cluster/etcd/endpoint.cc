#include "broker/cluster/etcd/endpoint.h"

#include "broker/cluster/addresses.h"
#include "broker/cluster/channels.h"
#include "broker/cluster/etcd/errors.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/secret_file.h"
#include "grpcpp/generic/generic_stub.h"
#include "grpcpp/impl/codegen/proto_utils.h"

namespace penstock::broker::etcd {
namespace {

// etcd disconnects clients that ping more often than every 5 s.
constexpr absl::Duration kPingInterval = absl::Seconds(10);
constexpr absl::Duration kLoginTimeout = absl::Seconds(5);
// An election can swallow a login, so another one may start beside it. The delay quadruples with each.
constexpr absl::Duration kLoginHedge = absl::Milliseconds(500);
// An overloaded etcd keeps hashing for logins that have timed out. Each timeout doubles both times, up to this factor.
constexpr int kLoginSlowdownMax = 16;
// Each attempt costs etcd a bcrypt hash.
constexpr absl::Duration kRejectedLoginBackoff = absl::Seconds(3);

}  // namespace

Endpoint::Endpoint(std::string address, RefreshingChannel channel, const ClusterOptions& options)
    : address_(std::move(address)),
      user_(options.etcd_user),
      password_file_(options.etcd_password_file),
      channel_(std::move(channel)) {
  channel_.Get()->GetState(/*try_to_connect=*/true);
}

Endpoint::~Endpoint() {
  MutexLock lock(mu_);
  stopping_ = true;
  for (grpc::ClientContext& context : in_flight_) context.TryCancel();
  while (!in_flight_.empty()) finished_.Wait(mu_);
}

void Endpoint::OnNoResponse() {
  MutexLock lock(mu_);
  channel_.OnNoResponse();
}

void Endpoint::Reconnect() {
  MutexLock lock(mu_);
  channel_.Replace();
}

void Endpoint::Start(Rpc rpc) {
  MutexLock lock(mu_);
  Dispatch(std::move(rpc));
}

void Endpoint::Dispatch(Rpc rpc) {
  if (!token_) LogInIfDue();
  if (!token_ && logins_in_flight_ > 0) return awaiting_login_.push_back(std::move(rpc));
  SendWithToken(std::move(rpc));
}

void Endpoint::SendWithToken(Rpc rpc) {
  const std::string token = token_.value_or("");
  Rpc attempt = {rpc.method, rpc.request, rpc.response, rpc.timeout, nullptr};
  attempt.done = [this, original = std::move(rpc), token](const absl::Status& status) {
    OnResponse(original, token, status);
  };
  Transmit(std::move(attempt), token);
}

void Endpoint::Transmit(Rpc rpc, const std::string& token) {
  using Message = google::protobuf::MessageLite;
  const auto context = in_flight_.emplace(in_flight_.end());
  context->set_deadline(GrpcDeadline(rpc.timeout));
  if (!token.empty()) context->AddMetadata("token", token);
  if (stopping_) context->TryCancel();
  const auto sent = std::make_shared<Rpc>(std::move(rpc));
  grpc::TemplatedGenericStub<Message, Message>(channel_.Get())
      .UnaryCall(&*context, sent->method, {}, sent->request.get(), sent->response.get(),
                 [this, context, sent](const grpc::Status& status) {
                   sent->done(Classify(status));
                   MutexLock lock(mu_);
                   in_flight_.erase(context);
                   finished_.SignalAll();
                 });
}

void Endpoint::OnResponse(Rpc rpc, const std::string& token, absl::Status status) {
  if (absl::IsDeadlineExceeded(status)) OnNoResponse();
  if (!status.ok() && !user_.empty()) {
    MutexLock lock(mu_);
    // Without a token, etcd takes the certificate's common name as the user.
    if (absl::IsUnauthenticated(status) || (token.empty() && absl::IsPermissionDenied(status))) {
      if (token_ == token) token_.reset();
      if (!std::exchange(rpc.retried, true)) return Dispatch(std::move(rpc));
      if (!login_error_.ok()) status = login_error_;
    } else if (absl::IsDeadlineExceeded(status) && !token.empty() && token_ == token) {
      // A token names a Raft index. A member that was restored from a backup waits for that index instead of
      // rejecting the token.
      LogInIfDue();
    }
  }
  rpc.done(status);
}

void Endpoint::LogInIfDue() {
  if (user_.empty() || ElapsedNow() < next_login_) return;
  next_login_ = ElapsedNow() + kLoginHedge * (login_slowdown_ << (2 * logins_in_flight_));
  const absl::StatusOr<std::string> password = ReadSecretFile(password_file_);
  if (!password.ok()) {
    login_error_ = absl::UnauthenticatedError(password.status().message());
    return;
  }
  const auto request = std::make_shared<pb::AuthenticateRequest>();
  request->set_name(user_);
  request->set_password(*password);
  const auto response = std::make_shared<pb::AuthenticateResponse>();
  ++logins_in_flight_;
  Transmit({"/etcdserverpb.Auth/Authenticate", request, response, kLoginTimeout * login_slowdown_,
            [this, response](const absl::Status& status) { OnLogin(status, response->token()); }},
           "");
}

void Endpoint::OnLogin(const absl::Status& status, const std::string& token) {
  std::vector<Rpc> waiting;
  {
    MutexLock lock(mu_);
    --logins_in_flight_;
    if (absl::IsDeadlineExceeded(status) && login_slowdown_ < kLoginSlowdownMax) login_slowdown_ *= 2;
    if (status.ok()) login_slowdown_ = 1;
    waiting.swap(awaiting_login_);
    const bool rejected = absl::IsUnauthenticated(status);
    login_error_ = rejected ? status : absl::OkStatus();
    next_login_ = ElapsedNow() + (rejected ? kRejectedLoginBackoff : absl::ZeroDuration());
    if (status.ok() || status.message() == "authentication is not enabled") {
      token_ = token;
      for (Rpc& rpc : waiting) SendWithToken(std::move(rpc));
      return;
    }
  }
  for (const Rpc& rpc : waiting) rpc.done(status);
}

std::vector<std::unique_ptr<Endpoint>> Connect(const ClusterOptions& options) {
  const auto credentials = ClusterCredentials(options.tls);
  std::vector<std::unique_ptr<Endpoint>> endpoints;
  for (const std::string& text : options.etcd) {
    const EtcdAddress member = *ParseEtcdAddress(text, options.UsesTls());
    const std::string address = JoinAddress(member.at.host, member.at.port);
    endpoints.push_back(std::make_unique<Endpoint>(
        address, RefreshingChannel(address, member.tls ? credentials : ClusterCredentials({}), kPingInterval),
        options));
  }
  return endpoints;
}

}  // namespace penstock::broker::etcd
