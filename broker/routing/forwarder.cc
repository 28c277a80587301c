#include "broker/routing/forwarder.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "broker/routing/stream_proxy.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "grpcpp/client_context.h"
#include "grpcpp/impl/codegen/proto_utils.h"
#include "grpcpp/support/client_callback.h"
#include "penstock/v1/output_service.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;

constexpr char kCallerKey[] = "caller-bin";
// A leader that stands still is given up by the time another one has taken over.
constexpr absl::Duration kForwardPing = absl::Seconds(1);
constexpr absl::Duration kAddPatience = absl::Seconds(5);
// What this broker buffers of a stream while its client does not read. gRPC's automatic window is 4 MiB or more.
constexpr int kPausableWindowBytes = 128 << 10;
// Each window size has its own connection. The leader closes this one if too many readers of output streams stall.
constexpr int kOutputWindowBytes = 127 << 10;

void EncodeIdentity(const OidcIdentity& identity, wire::Caller::OidcIdentity* out) {
  out->set_issuer(identity.issuer);
  out->set_issuer_fingerprint(identity.issuer_fingerprint);
  out->set_user(identity.user);
  out->mutable_groups()->Assign(identity.groups.begin(), identity.groups.end());
  out->set_expiry_micros(ToMicros(identity.expiry));
}

std::shared_ptr<const OidcIdentity> DecodeIdentity(const wire::Caller::OidcIdentity& in) {
  return std::make_shared<OidcIdentity>(OidcIdentity{.issuer = in.issuer(),
                                                     .issuer_fingerprint = in.issuer_fingerprint(),
                                                     .user = in.user(),
                                                     .groups = {in.groups().begin(), in.groups().end()},
                                                     .expiry = absl::FromUnixMicros(in.expiry_micros())});
}

std::string EncodeCaller(const Caller& caller) {
  wire::Caller out;
  out.set_cluster(caller.passed_on->cluster);
  out.set_partition(caller.passed_on->partition);
  out.set_address(caller.address);
  out.set_via_web(caller.via == "web");
  out.set_token_hash(caller.credentials.token_hash);
  for (const std::string& name : caller.credentials.certificate_names) out.add_certificate_names(name);
  if (const auto& identity = caller.credentials.identity) EncodeIdentity(*identity, out.mutable_identity());
  out.set_read_only(caller.read_only);
  out.set_max_age_micros(ToMicros(caller.max_age));
  out.set_vouched(caller.vouched);
  out.set_cookie_expiry(caller.credentials.cookie_expiry);
  out.set_dashboard(caller.dashboard);
  if (caller.credentials.token_hash.empty() && !caller.credentials.proxy_user.empty()) {
    out.set_proxy_user(caller.credentials.proxy_user);
    out.set_token_hash("proxy user");
  }
  return out.SerializeAsString();
}

std::string PathOf(std::string_view method) {
  std::string path = fmt::format("/{}", method);
  path[path.rfind('.')] = '/';
  return path;
}

// `harmless`: the client may retry the call even if the leader has received it.
absl::Status StatusOfForwarded(const grpc::Status& ended, const std::string& address, bool harmless) {
  const bool cancelled = ended.error_code() == grpc::StatusCode::CANCELLED;
  const bool broken = ended.error_code() == grpc::StatusCode::UNAVAILABLE && ended.error_details().empty();
  if (!cancelled && !broken) return FromGrpc(ended);
  const std::string why = fmt::format(
      "the leader at {}: {}", address,
      cancelled ? "the forwarded call was cancelled by a failover, a shutdown or changed permissions" : CauseOf(ended));
  const std::string message = ended.error_message();
  const bool unsent = message.starts_with("failed to connect") || message.starts_with("DNS resolution failed");
  return unsent || harmless ? NotLeader(why, "") : absl::UnavailableError(why);
}

}  // namespace

Caller CallerPassedOn(const grpc::CallbackServerContext& context, const Api&) {
  const auto found = context.client_metadata().find(kCallerKey);
  wire::Caller in;
  // Then it is of no cluster, and the router refuses it.
  if (found == context.client_metadata().end() ||
      !in.ParseFromArray(found->second.data(), static_cast<int>(found->second.size()))) {
    in.Clear();
  }
  return {.address = in.address(),
          .via = in.via_web() ? "web" : "grpc",
          .credentials = {in.proxy_user().empty() ? in.token_hash() : "",
                          {in.certificate_names().begin(), in.certificate_names().end()},
                          in.proxy_user(),
                          in.cookie_expiry(),
                          in.has_identity() ? DecodeIdentity(in.identity()) : nullptr},
          .read_only = in.read_only(),
          .max_age = ToDuration(in.max_age_micros()),
          .vouched = in.vouched(),
          .passed_on = Caller::PassedOn{in.cluster(), in.partition()},
          .dashboard = in.dashboard(),
          .peer = Peer::FromUri(context.peer()).value_or(Peer())};
}

// One call, read as a stream, since an answer of one message is the same on the wire. Owns itself until OnDone.
class Forwarder::Passed final : public grpc::ClientReadReactor<Message>,
                                public OpenCall,
                                public OutStream::Source,
                                public std::enable_shared_from_this<Passed> {
 public:
  Passed(Forwarder& forwarder, std::string address, std::shared_ptr<grpc::Channel> channel)
      : forwarder_(forwarder), address_(std::move(address)), channel_(std::move(channel)) {}

  // With `on_message`, the next message is read only after OnWritten.
  void Start(std::string_view method, const Message& request, Message* response, std::function<void()> on_message,
             Done done) {
    self_ = shared_from_this();
    path_ = PathOf(method);
    response_ = response;
    on_message_ = std::move(on_message);
    done_ = std::move(done);
    forwarder_.calls_.Add(self_);
    if (leader_calls != nullptr) leader_calls->Add(self_);
    const grpc::internal::RpcMethod rpc(path_.c_str(), grpc::internal::RpcMethod::SERVER_STREAMING);
    grpc::internal::ClientCallbackReaderFactory<Message>::Create(channel_.get(), rpc, &context, &request, this);
    AddHold();  // reads are started from other threads than gRPC's
    StartRead(response_);
    StartCall();
  }

  void Stop(const absl::Status&) override { Cancel(); }
  void Cancel() {
    {
      MutexLock lock(mu_);
      stopped_ = true;
    }
    context.TryCancel();
    OnWritten();
  }
  void OnEnd() override { Cancel(); }
  void OnWritten() override {
    MutexLock lock(mu_);
    if (std::exchange(paused_, false)) StartRead(response_);
  }

  // To be called before the message that was read is said. False: the call is stopping, and reads on without pauses.
  bool Pause() {
    MutexLock lock(mu_);
    paused_ = !stopped_;
    if (stopped_) StartRead(response_);
    return paused_;
  }

  // Set before Start.
  grpc::ClientContext context;
  OpenCalls* leader_calls = nullptr;  // see CallsTo; null: the call outlives a change of leader
  bool harmless = false;              // see StatusOfForwarded

 private:
  void OnReadDone(bool ok) override {
    if (!ok || on_message_ == nullptr) return RemoveHold();
    on_message_();
  }

  void OnDone(const grpc::Status& ended) override {
    const absl::Status status = StatusOfForwarded(ended, address_, harmless);
    if (leader_calls != nullptr) leader_calls->Remove(this);
    Forwarder& forwarder = forwarder_;
    forwarder.calls_.Remove(this);
    on_message_ = nullptr;
    std::exchange(done_, nullptr)(status);
    self_.reset();  // may destroy this
    forwarder.Release();
  }

  Forwarder& forwarder_;
  const std::string address_;
  const std::shared_ptr<grpc::Channel> channel_;
  // Constant from Start until OnDone.
  std::shared_ptr<Passed> self_;
  std::string path_;
  Message* response_ = nullptr;
  std::function<void()> on_message_;
  Done done_;

  Mutex mu_;
  bool paused_ ABSL_GUARDED_BY(mu_) = false;
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
};

Forwarder::Forwarder(const TlsOptions& tls, OpenCalls& calls) : credentials_(ClusterCredentials(tls)), calls_(calls) {}

Forwarder::~Forwarder() {
  calls_.StopAll();
  MutexLock lock(mu_);
  while (under_way_ > 0) ended_.Wait(mu_);
}

std::shared_ptr<grpc::Channel> Forwarder::Acquire(const std::string& address, int window_bytes) {
  MutexLock lock(mu_);
  ++under_way_;
  return channels_.try_emplace({address, window_bytes}, address, credentials_, kForwardPing, window_bytes)
      .first->second.Get();
}

void Forwarder::Release() {
  MutexLock lock(mu_);
  --under_way_;
  ended_.SignalAll();
}

OpenCalls& Forwarder::CallsTo(const std::string& address, const Caller& caller) {
  MutexLock lock(mu_);
  return by_leader_[{caller.passed_on->partition, address}];
}

void Forwarder::CancelStale(uint8_t partition, const std::string& leader) {
  std::vector<OpenCalls*> stale;
  {
    MutexLock lock(mu_);
    for (auto& [target, calls] : by_leader_) {
      if (target.first == partition && target.second != leader) stale.push_back(&calls);
    }
  }
  for (OpenCalls* calls : stale) calls->StopOpen();
}

void Forwarder::AwaitChanges(absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  MutexLock lock(mu_);
  while (changes_in_flight_ > 0 && ElapsedNow() < deadline) ended_.WaitFor(mu_, deadline - ElapsedNow());
}

std::shared_ptr<Forwarder::Passed> Forwarder::Begin(const std::string& address, const Caller* caller,
                                                    absl::Duration patience, int window_bytes) {
  auto passed = std::make_shared<Passed>(*this, address, Acquire(address, window_bytes));
  if (caller != nullptr) passed->context.AddMetadata(kCallerKey, EncodeCaller(*caller));
  if (patience != absl::InfiniteDuration()) passed->context.set_deadline(GrpcDeadline(patience));
  return passed;
}

std::function<void()> Forwarder::Ask(const std::string& address, const Method& method, const Message& request,
                                     const Caller& caller, absl::Duration patience, Message* response, Done done) {
  const std::shared_ptr<Passed> passed = Begin(address, &caller, patience);
  // A former leader still completes a handover or a backup. If it hangs, keepalive pings end these calls.
  if (method.of_leader && method.route.kind != RouteRule::Kind::kPartitionField)
    passed->leader_calls = &CallsTo(address, caller);
  passed->harmless = !method.changes;
  // A shutdown does not wait for idle polls.
  if (method.changes && !method.long_poll) {
    done = [this, respond = std::move(done)](const absl::Status& status) {
      respond(status);
      MutexLock lock(mu_);
      --changes_in_flight_;
    };
    MutexLock lock(mu_);
    ++changes_in_flight_;
  }
  passed->Start(method.name, request, response, nullptr, std::move(done));
  return [weak = std::weak_ptr(passed)] {
    if (const auto open = weak.lock()) open->Cancel();
  };
}

void Forwarder::Open(const std::string& address, const Method& method, std::shared_ptr<const Message> request,
                     const Caller& caller, std::shared_ptr<const Pass> pass, const std::shared_ptr<OutStream>& stream,
                     MapStatus map_status) {
  // A watch needs only its newest message. It never pauses, so that the leader does not hold a slow client's result.
  const bool pauses = method.response != &v1::WatchTaskResponse::default_instance();
  const int window_bytes =
      method.response == &v1::StreamOutputResponse::default_instance() ? kOutputWindowBytes : kPausableWindowBytes;
  const std::shared_ptr<Passed> passed = Begin(address, &caller, absl::InfiniteDuration(), pauses ? window_bytes : 0);
  passed->leader_calls = &CallsTo(address, caller);
  const std::shared_ptr<Message> read(method.response->New());
  calls_.Add(stream, std::move(pass));  // only this broker knows when a JWT's key is withdrawn
  // The leader has withheld what the caller may not see, and ends the call when the caller's rights change.
  stream->Begin(calls_, nullptr, "");
  stream->Attach(passed);
  const auto say = [stream, read, pauses, call = passed.get()] {
    std::unique_ptr<Message> message(read->New());
    read->GetReflection()->Swap(read.get(), message.get());
    // Without the pause, this message could replace an unsent one and leave a gap.
    if (pauses && !call->Pause()) return stream->Stop(StoppingError());
    stream->Say(std::move(message));
    if (!pauses) call->StartRead(read.get());
  };
  const Message& asked = *request;
  passed->Start(method.name, asked, read.get(), say,
                [stream, read, request = std::move(request),
                 map_status = std::move(map_status)](const absl::Status& status) { stream->End(map_status(status)); });
}

StreamHandler* Forwarder::Proxy(const std::string& address, const Method& method, const Caller& caller,
                                std::shared_ptr<const Pass> pass, StreamTransport& client, outbound::Budget& budget,
                                MapStatus map_status) {
  const auto proxy = std::make_shared<StreamProxy>(client, budget);
  proxy->context().AddMetadata(kCallerKey, EncodeCaller(caller));
  OpenCalls& leader_calls = CallsTo(address, caller);
  leader_calls.Add(proxy);
  calls_.Add(proxy, std::move(pass));
  auto on_end = [this, address, &leader_calls, call = proxy.get(),
                 map_status = std::move(map_status)](const grpc::Status& ended) {
    const absl::Status status = map_status(StatusOfForwarded(ended, address, /*harmless=*/false));
    leader_calls.Remove(call);
    calls_.Remove(call);
    Release();
    return ToGrpc(status);
  };
  proxy->Start(Acquire(address, kPausableWindowBytes), PathOf(method.name), std::move(on_end));
  return proxy.get();
}

template <class Request>
void Forwarder::Add(const std::string& address, std::string_view method, Request request, Done done) {
  const auto messages = std::make_shared<std::pair<Request, wire::Added>>(std::move(request), wire::Added());
  Begin(address, nullptr, kAddPatience)
      ->Start(method, messages->first, &messages->second, nullptr,
              [messages, done = std::move(done)](const absl::Status& status) { done(status); });
}

void Forwarder::AddAuditEntry(const std::string& address, wire::AuditEntry entry, Done done) {
  Add(address, "penstock.internal.v1.Link.AddAuditEntry", std::move(entry), std::move(done));
}

void Forwarder::AddCoolings(const std::string& address, wire::Coolings coolings, Done done) {
  Add(address, "penstock.internal.v1.Link.AddCoolings", std::move(coolings), std::move(done));
}

void Forwarder::AddRevocations(const std::string& address, wire::Revocations revocations, Done done) {
  Add(address, "penstock.internal.v1.Link.AddRevocations", std::move(revocations), std::move(done));
}

}  // namespace penstock::broker
