#include "common/grpc/address_monitor.h"

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>

#include "common/grpc/grpc_time.h"
#include "common/grpc/resolve.h"
#include "common/logging.h"
#include "grpcpp/generic/generic_stub.h"

namespace penstock {
namespace {

constexpr absl::Duration kCheckInterval = absl::Seconds(1);
// Also the interval between lookups while a check is overdue.
constexpr absl::Duration kCheckOverdue = absl::Milliseconds(750);
constexpr absl::Duration kLookupTimeout = absl::Seconds(10);

}  // namespace

AddressMonitor::AddressMonitor(std::shared_ptr<grpc::Channel> channel, std::string host)
    : channel_(std::move(channel)), host_(std::move(host)) {
  try {
    thread_ = std::thread([this] { Run(); });
  } catch (const std::system_error& error) {
    LogFor("grpc").warn("cannot start a thread to monitor DNS changes host={} reason=\"{}\"", host_, error.what());
  }
}

AddressMonitor::~AddressMonitor() {
  CancelCalls();
  if (thread_.joinable()) thread_.join();
}

void AddressMonitor::Add(grpc::ClientContext* call) {
  MutexLock lock(mu_);
  calls_.insert(call);
  if (stopped_) call->TryCancel();
}

void AddressMonitor::Remove(grpc::ClientContext* call) {
  MutexLock lock(mu_);
  calls_.erase(call);
}

void AddressMonitor::CancelCalls() {
  MutexLock lock(mu_);
  stopped_ = true;
  for (grpc::ClientContext* call : calls_) call->TryCancel();
  wake_.Signal();
}

void AddressMonitor::Run() {
  initial_addresses_ = Resolve();
  while (AwaitNextCheck()) Check();
}

bool AddressMonitor::AwaitNextCheck() {
  MutexLock lock(mu_);
  while (!stopped_) {
    wake_.WaitFor(mu_, kCheckInterval);
    if (used_.exchange(false) || !calls_.empty()) break;
  }
  return !stopped_;
}

// Any result ends a check: an error is either a sign of life or a failure that the other calls see too.
void AddressMonitor::Check() {
  grpc::CompletionQueue queue;
  MonitoredContext context(this);
  const grpc::Slice empty;
  const grpc::ByteBuffer request(&empty, 1);
  grpc::ByteBuffer response;
  grpc::Status status;
  const auto call =
      grpc::GenericStub(channel_).PrepareUnaryCall(&context, "/grpc.health.v1.Health/Check", request, &queue);
  call->StartCall();
  call->Finish(&response, &status, this);
  void* tag = nullptr;
  bool ok = false;
  const auto overdue = [&](absl::Duration wait) {
    return queue.AsyncNext(&tag, &ok, GrpcDeadline(wait)) == grpc::CompletionQueue::TIMEOUT;
  };
  while (overdue(kCheckOverdue)) {
    if (stopped_ || !HasMovedFrom(context.peer())) continue;
    if (!overdue(absl::ZeroDuration())) break;  // the response arrived during the lookup
    moved_ = true;
    CancelCalls();
  }
  queue.Shutdown();
  while (queue.Next(&tag, &ok)) {
  }
}

std::set<HostBytes> AddressMonitor::Resolve() const {
  std::set<HostBytes> addresses;
  for (const sockaddr_storage& address : ResolveHost(host_, "0", kLookupTimeout, stopped_)) {
    addresses.insert(Peer::From(address).host);
  }
  return addresses;
}

bool AddressMonitor::HasMovedFrom(const std::string& peer) const {
  // A channel that is still connecting has no peer.
  const std::optional<Peer> connected = Peer::FromUri(peer);
  const std::set<HostBytes> addresses = Resolve();
  return !addresses.empty() && std::none_of(addresses.begin(), addresses.end(), [&](const HostBytes& address) {
    return connected ? address == connected->host : initial_addresses_.contains(address);
  });
}

}  // namespace penstock
