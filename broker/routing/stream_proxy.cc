#include "broker/routing/stream_proxy.h"

#include <utility>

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

// --- requests ---

void StreamProxy::OnReadDone(bool ok) {
  MutexLock lock(mu_);
  if (leader_closed_) return;
  ok ? leader_.StartWrite(&request_) : leader_.StartWritesDone();
}

void StreamProxy::LeaderStream::OnWriteDone(bool ok) {
  proxy_.request_.Clear();
  if (ok) proxy_.client_.Read(&proxy_.request_);
}

// --- responses ---

void StreamProxy::LeaderStream::OnReadDone(bool ok) {
  {
    MutexLock lock(proxy_.mu_);
    proxy_.leader_closed_ = !ok;
  }
  ok ? proxy_.client_.Write(&proxy_.response_) : RemoveHold();
}

void StreamProxy::OnWriteDone(bool ok) {
  if (!ok) Stop();
  response_.Clear();
  leader_.StartRead(&response_);
}

void StreamProxy::LeaderStream::OnDone(const grpc::Status& status) {
  const std::shared_ptr<StreamProxy> proxy = proxy_.shared_from_this();
  proxy->client_.Close(proxy->on_end_(status));
}

}  // namespace penstock::broker
