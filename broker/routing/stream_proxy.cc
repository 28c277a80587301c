#include "broker/routing/stream_proxy.h"

#include <utility>

#include "common/grpc/status_grpc.h"
#include "grpcpp/generic/generic_stub.h"

namespace penstock::broker {

void StreamProxy::Start(const std::shared_ptr<grpc::Channel>& channel, std::string path, OnEnd on_end) {
  self_ = shared_from_this();
  path_ = std::move(path);
  on_end_ = std::move(on_end);
  grpc::GenericStub(channel).PrepareBidiStreamingCall(&context_, path_, {}, &leader_);
  leader_.AddHold();  // the client's reactions start operations, too
  leader_.StartRead(&response_);
  client_.Read(&request_);
  leader_.StartCall();
}

void StreamProxy::OnCancel() { evicted_ || budget_.HasClosed(client_.caller().peer) ? Evict() : context_.TryCancel(); }

void StreamProxy::Revoke(const absl::Status& why) {
  {
    MutexLock lock(mu_);
    revoked_ = why;
  }
  context_.TryCancel();
}

void StreamProxy::Evict() {
  MutexLock lock(mu_);
  evicted_ = true;
  if (leader_closed_ || writing_request_ || std::exchange(requests_ended_, true)) return;
  leader_.StartWrite(&notice_);
}

// --- requests ---

void StreamProxy::OnReadDone(bool ok) {
  if (!ok && budget_.HasClosed(client_.caller().peer)) return Evict();
  MutexLock lock(mu_);
  if (leader_closed_ || evicted_) return;
  writing_request_ = ok;
  requests_ended_ = !ok;
  ok ? leader_.StartWrite(&request_) : leader_.StartWritesDone();
}

void StreamProxy::LeaderStream::OnWriteDone(bool ok) {
  {
    MutexLock lock(proxy_.mu_);
    proxy_.writing_request_ = false;
    proxy_.requests_ended_ |= !ok;
  }
  if (proxy_.evicted_) return proxy_.Evict();
  proxy_.request_.Clear();
  if (ok) proxy_.client_.Read(&proxy_.request_);
}

// --- responses ---

void StreamProxy::LeaderStream::OnReadDone(bool ok) {
  {
    MutexLock lock(proxy_.mu_);
    proxy_.leader_closed_ = !ok;
  }
  ok ? proxy_.RelayResponse() : RemoveHold();
}

void StreamProxy::RelayResponse() {
  const size_t bytes = response_.Length();
  const bool counted = bytes > outbound::kUncountedBytes;
  // Workers and producers resume after a disconnect, and the leader then sends the response again.
  if (counted && budget_.overdrawn()) Evict();
  if (evicted_) return OnWriteDone(true);
  if (counted) reservation_ = budget_.Charge({client_.caller().peer}, bytes);
  client_.Write(&response_);
}

void StreamProxy::OnWriteDone(bool ok) {
  if (!ok) OnCancel();
  response_.Clear();
  reservation_ = nullptr;
  leader_.StartRead(&response_);
}

void StreamProxy::LeaderStream::OnDone(const grpc::Status& status) {
  const std::shared_ptr<StreamProxy> proxy = proxy_.shared_from_this();
  grpc::Status end = proxy->on_end_(status);
  if (status.error_code() == grpc::StatusCode::CANCELLED) {
    MutexLock lock(proxy->mu_);
    if (!proxy->revoked_.ok()) end = ToGrpc(proxy->revoked_);
  }
  if (proxy->evicted_) {
    end = {grpc::StatusCode::UNAVAILABLE,
           "the forwarding broker has too many unsent responses (limits.memory); reconnect"};
  }
  proxy->client_.Close(end);
}

}  // namespace penstock::broker
