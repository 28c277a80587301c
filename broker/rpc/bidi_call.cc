#include "broker/rpc/bidi_call.h"

#include <atomic>
#include <string>
#include <utility>

#include "broker/api/access/guard.h"
#include "broker/api/router.h"
#include "broker/rpc/leader_hint.h"
#include "common/grpc/status_grpc.h"
#include "common/mutex.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// Connects gRPC's reactor with a handler. If the stream may be forwarded, its first request selects the handler, which
// then receives that request from its first read.
class BidiCall final : public ByteStream, public OpenCall, private StreamTransport {
 public:
  BidiCall(const BidiMethod& method, Api& api, StreamForwarder* forwarder, Caller caller,
           grpc::CallbackServerContext& context, DeferredReadTimer& timer)
      : method_(method),
        api_(api),
        forwarder_(forwarder),
        caller_(std::move(caller)),
        context_(context),
        deferred_read_(std::make_shared<DeferredRead>(timer)) {}

  void Start(const std::shared_ptr<BidiCall>& self) {
    self_ = self;
    const auto await_keys = std::exchange(caller_.credentials.await_keys, nullptr);
    if (await_keys == nullptr) return Begin(self, /*read_first=*/MayForward());
    await_keys([self](const Credentials& decided) {
      self->caller_.credentials = decided;
      // gRPC no longer holds back reactions, so a handler's own first read could complete before SetHandler.
      self->Begin(self, /*read_first=*/true);
    });
  }

  void Stop(const absl::Status& why) override {
    if (awaits_first_.exchange(false)) Close(ToGrpc(why));
  }

 private:
  OpenCalls& open_calls() const { return api_.router != nullptr ? api_.router->calls : api_.calls; }

  void Begin(const std::shared_ptr<BidiCall>& self, bool read_first) {
    if (const absl::Status status = Authorize(); !status.ok()) return Close(ToGrpc(status));
    if (!read_first) return SetHandler(ServeHere());
    awaits_first_ = true;
    StartRead(&first_);
    open_calls().Add(self, pass_);
    if (!awaits_first_) open_calls().Remove(this);  // the read has completed already
  }

  absl::Status Authorize() {
    if (caller_.passed_on) RETURN_IF_ERROR(forwarder_->CheckSender(*caller_.passed_on));
    ASSIGN_OR_RETURN(pass_, Admit(method_.method, api_, caller_));
    return absl::OkStatus();
  }

  bool MayForward() const {
    if (forwarder_ == nullptr || caller_.passed_on) return false;
    return forwarder_->always_forwards() || FindMetadata(context_.client_metadata(), kForwardKey) == "1";
  }

  bool PrefersRedirect(uint8_t partition) const {
    const std::optional<std::string> unreachable = FindMetadata(context_.client_metadata(), kUnreachableKey);
    if (!unreachable || forwarder_->always_forwards()) return false;
    const std::string leader = LeaderOf(api_.router->api(partition).cluster->Refusal()).value_or("");
    return ("," + *unreachable + ",").find("," + leader + ",") == std::string::npos;
  }

  // Null: the stream was rejected.
  StreamHandler* ServeHere() {
    const absl::Status refusal = SinglePartitionRefusal(api_);
    if (refusal.ok()) return method_.start(*this, api_, pass_);
    Close(ToGrpc(refusal));
    return nullptr;
  }

  // Null: the stream stays here.
  StreamHandler* TryForward() {
    const Placement& placement = api_.router->placement();
    const std::optional<uint8_t> partition = placement.partitions() == 1 ? 0 : method_.partition_of(first_, placement);
    if (!partition || PrefersRedirect(*partition)) return nullptr;
    return forwarder_->Forward(method_.method, *partition, caller_, pass_, *this);
  }

  void OnFirstRequest(bool ok) {
    replays_first_ = true;
    StreamHandler* handler = ok && MayForward() ? TryForward() : nullptr;
    announce_forwarding_ = handler != nullptr;
    if (handler == nullptr) handler = ServeHere();
    SetHandler(handler);
    // A handler that was stopped at once has not read.
    if (handler != nullptr && !replays_first_) handler->OnReadDone(ok);
  }

  void SetHandler(StreamHandler* handler) {
    {
      MutexLock lock(mu_);
      handler_ = handler;
      if (!cancelled_) return;
    }
    if (handler != nullptr) handler->OnCancel();
  }

  void Read(grpc::ByteBuffer* request) override {
    std::exchange(replays_first_, false) ? request->Swap(&first_) : StartRead(request);
  }
  void ReadAfterWrite(grpc::ByteBuffer* request) override {
    deferred_read_->Defer([this, request] { StartRead(request); });
  }
  void Write(const grpc::ByteBuffer* response) override {
    if (std::exchange(announce_forwarding_, false)) {
      context_.AddInitialMetadata(kForwardedKey, "1");
      AddLeaderHint(api_, context_);
    }
    StartWrite(response);
  }
  void Close(const grpc::Status& status) override {
    if (!caller_.passed_on) api_.grpc_calls.Add(method_.method, static_cast<absl::StatusCode>(status.error_code()));
    deferred_read_->Cancel();
    Finish(status);
  }
  void Cancel() override { context_.TryCancel(); }
  const Caller& caller() const override { return caller_; }

  void OnReadDone(bool ok) override {
    if (handler_ != nullptr) return handler_->OnReadDone(ok);
    const bool awaited = awaits_first_.exchange(false);
    open_calls().Remove(this);
    if (awaited) OnFirstRequest(ok);
  }
  void OnWriteDone(bool ok) override {
    handler_->OnWriteDone(ok);
    deferred_read_->OnWritten();
  }
  void OnCancel() override {
    {
      MutexLock lock(mu_);
      cancelled_ = true;
      if (handler_ == nullptr) return;
    }
    handler_->OnCancel();
  }
  void OnDone() override {
    if (handler_ != nullptr) handler_->OnDone();
    self_.reset();  // may destroy this
  }

  const BidiMethod method_;
  Api& api_;
  StreamForwarder* const forwarder_;
  Caller caller_;  // constant once authorized
  grpc::CallbackServerContext& context_;
  const std::shared_ptr<DeferredRead> deferred_read_;
  std::shared_ptr<BidiCall> self_;
  std::shared_ptr<const Pass> pass_;
  std::atomic<bool> awaits_first_ = false;
  grpc::ByteBuffer first_;
  bool replays_first_ = false;
  bool announce_forwarding_ = false;

  Mutex mu_;
  // Set once, before the handler receives a request. Only OnCancel can run concurrently with that.
  StreamHandler* handler_ = nullptr;
  bool cancelled_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace

ByteStream* StartBidiCall(const BidiMethod& method, Api& api, StreamForwarder* forwarder, Caller caller,
                          grpc::CallbackServerContext& context, DeferredReadTimer& timer) {
  const auto call = std::make_shared<BidiCall>(method, api, forwarder, std::move(caller), context, timer);
  call->Start(call);
  return call.get();
}

}  // namespace penstock::broker
