#include "broker/rpc/guard/listener.h"

#include <fcntl.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "absl/time/clock.h"
#include "common/clock.h"
#include "common/http/listen_address.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr absl::Duration kComplainAgain = absl::Seconds(10);
constexpr absl::Duration kWatchPause = absl::Milliseconds(100);
// So long may a connection keep the listener while others wait for it.
constexpr absl::Duration kTakingMax = absl::Seconds(1);

std::string Reason(int error) { return std::generic_category().message(error); }

}  // namespace

size_t ConnectionsThatFit(size_t wanted, size_t others) {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return wanted;
  const size_t files = limit.rlim_cur;
  const size_t left = std::max(files / 4, files - std::min(files, others));
  return std::max<size_t>(16, std::min(wanted, left));
}

Listener::Listener(const ListenerOptions& options)
    : options_(options), open_(options.connections_max, options.connections_per_address_max) {
  if (options.calls != nullptr) {
    guard_.emplace(*options.calls, options.calls_max, options.memory_max, options.message_max);
  }
}

absl::StatusOr<std::unique_ptr<Listener>> Listener::Open(const ListenerOptions& options) {
  const std::string& address = options.address;
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos) {
    return absl::InvalidArgumentError(
        fmt::format("invalid address '{}'; expected host:port, such as 127.0.0.1:7420", address));
  }
  std::string host = address.substr(0, colon);
  if (host.size() >= 2 && host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
  std::unique_ptr<Listener> listener(new Listener(options));
  RETURN_IF_ERROR(listener->Bind(host, address.substr(colon + 1)));
  listener->wake_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  listener->spare_ = open("/dev/null", O_RDONLY | O_CLOEXEC);
  if (listener->wake_ < 0 || listener->spare_ < 0) {
    return absl::UnavailableError(fmt::format("cannot listen on {}: {}", address, Reason(errno)));
  }
  return listener;
}

absl::Status Listener::Bind(const std::string& host, const std::string& port) {
  ASSIGN_OR_RETURN(const std::vector<BoundSocket> sockets, BindHost(host, port, BindMode::kListen));
  for (const BoundSocket& bound : sockets) {
    listening_.push_back(bound.fd);
    addresses_.push_back(bound.address);
  }
  port_ = Peer::From(addresses_.front()).port;
  return absl::OkStatus();
}

Listener::~Listener() {
  Stop();
  CloseListening();  // it may not have been started
  for (int fd : {wake_, spare_}) {
    if (fd >= 0) close(fd);
  }
}

void Listener::Start(std::function<void(int fd, bool own)> take) {
  take_ = std::move(take);
  thread_ = std::thread([this] { Run(); });
  if (guard_) watcher_ = std::thread([this] { Watch(); });
}

void Listener::Stop() {
  if (!thread_.joinable()) return;
  {
    MutexLock lock(mu_);
    ending_ = true;
  }
  const uint64_t one = 1;
  // Cannot fail: the counter is far from full.
  if (write(wake_, &one, sizeof(one)) != sizeof(one)) LogFor("rpc").error("cannot wake the listener");
  thread_.join();
  {
    MutexLock lock(mu_);
    ended_ = true;
    changed_.SignalAll();
  }
  if (watcher_.joinable()) watcher_.join();
  CloseListening();
}

void Listener::CloseListening() {
  for (int fd : listening_) close(fd);
  listening_.clear();
}

void Listener::ExpectOwn(const Peer& peer) {
  MutexLock lock(mu_);
  own_.insert(peer);
}

void Listener::ForgetOwn(const Peer& peer) {
  MutexLock lock(mu_);
  own_.erase(peer);
}

ListenerFigures Listener::figures() const {
  MutexLock lock(mu_);
  return {open_.Count(), accepted_, refused_, shut_};
}

void Listener::Run() {
  std::vector<pollfd> waited = {{wake_, POLLIN, 0}};
  for (int fd : listening_) waited.push_back({fd, POLLIN, 0});
  while (true) {
    if (poll(waited.data(), waited.size(), -1) < 0 && errno != EINTR) {
      LogFor("rpc").error("listening failed error=\"{}\"", Reason(errno));
      absl::SleepFor(absl::Milliseconds(100));
      continue;
    }
    if (waited[0].revents != 0) return;
    for (size_t i = 1; i < waited.size(); ++i) {
      if (waited[i].revents != 0) Accept(waited[i].fd);
    }
  }
}

void Listener::Accept(int listening) {
  sockaddr_storage address{};
  socklen_t size = sizeof(address);
  const int fd = accept4(listening, reinterpret_cast<sockaddr*>(&address), &size, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (fd < 0) {
    if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) AcceptToRefuse(listening);
    // Anything else is about that one connection (it is gone already, for instance), or nothing (somebody was faster).
    return;
  }
  const Peer peer = Peer::From(address);
  bool own = false;
  const std::string_view reached = Judge(fd, peer, &own);
  if (reached != ConnectionLimit::kNone) return Refuse(fd, peer, reached);
  const int yes = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
  {
    MutexLock lock(mu_);
    taking_ = {fd, ElapsedNow()};
  }
  take_(fd, own);
  MutexLock lock(mu_);
  taking_.reset();
}

void Listener::AcceptToRefuse(int listening) {
  close(spare_);
  sockaddr_storage address{};
  socklen_t size = sizeof(address);
  const int fd = accept4(listening, reinterpret_cast<sockaddr*>(&address), &size, SOCK_CLOEXEC);
  if (fd >= 0) Refuse(fd, Peer::From(address), ConnectionLimit::kFiles);
  spare_ = open("/dev/null", O_RDONLY | O_CLOEXEC);
  // Others wait for descriptors too: no busy loop.
  if (fd < 0) absl::SleepFor(absl::Milliseconds(10));
}

std::string_view Listener::Judge(int fd, const Peer& peer, bool* own) {
  MutexLock lock(mu_);
  *own = own_.erase(peer) > 0;
  if (*own) return ConnectionLimit::kNone;
  const std::string_view reached = open_.Judge(peer, ElapsedNow());
  if (reached == ConnectionLimit::kInAll) return options_.connections_option;
  if (reached != ConnectionLimit::kNone) return reached;
  open_.Add(fd, peer);
  ++accepted_;
  return ConnectionLimit::kNone;
}

void Listener::Refuse(int fd, const Peer& peer, std::string_view reached) {
  {
    MutexLock lock(mu_);
    ++refused_[std::string(reached)];
  }
  // Reset, not closed: else each would stay with the kernel for a minute.
  const linger at_once = {1, 0};
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
  close(fd);
  ++refused_since_;
  const absl::Duration now = ElapsedNow();
  if (now - complained_ < kComplainAgain) return;
  complained_ = now;
  LogFor("rpc").warn("connections rejected count={} reason={} last_from={}", std::exchange(refused_since_, 0), reached,
                     peer.HostText());
}

void Listener::Watch() {
  while (true) {
    {
      MutexLock lock(mu_);
      if (!ended_) changed_.WaitFor(mu_, kWatchPause);
      if (ended_) return;
    }
    Guard();
  }
}

std::optional<ConnectionGuard::Closed> Listener::ShutWhoKeepsIt(absl::Duration now) {
  OpenConnections::Connection found{};
  {
    MutexLock lock(mu_);
    if (!taking_ || (!ending_ && now - taking_->since < kTakingMax)) return std::nullopt;
    const int fd = taking_->fd;
    const auto& open = open_.All();
    const auto it = std::find_if(open.begin(), open.end(), [&](const auto& one) { return one.fd == fd; });
    if (it == open.end()) return std::nullopt;  // it has ended by itself, or is our own
    found = *it;
    if (!ending_) {
      std::vector<pollfd> waiting;
      for (int listening : listening_) waiting.push_back({listening, POLLIN, 0});
      if (poll(waiting.data(), waiting.size(), 0) <= 0) return std::nullopt;
    }
  }
  if (!ConnectionGuard::Shut(found)) return std::nullopt;
  return ConnectionGuard::Closed{found.peer, {}, "flooded the port and blocked other connections"};
}

void Listener::Guard() {
  const absl::Duration now = ElapsedNow();
  std::vector<ConnectionGuard::Closed> shut;
  const auto open = [this]() -> std::vector<OpenConnections::Connection> {
    MutexLock lock(mu_);
    return open_.All();
  };
  if (guard_->Due(now)) {
    shut = guard_->Look(open(), now);
    const absl::Duration end = ElapsedNow();
    guard_->Looked(end - now, end);
  }
  if (guard_->Stalled() && shut.empty()) shut = guard_->EndStall(open());
  if (const auto closed = ShutWhoKeepsIt(now)) shut.push_back(*closed);
  if (shut.empty()) return;
  {
    MutexLock lock(mu_);
    shut_ += shut.size();
    for (const ConnectionGuard::Closed& closed : shut) open_.NoteShut(closed.peer, now);
  }
  shut_since_ += shut.size();
  if (now - told_of_shut_ < kComplainAgain) return;
  told_of_shut_ = now;
  const ConnectionGuard::Closed& last = shut.back();
  LogFor("rpc").warn("connections closed count={} reason=\"{}\" last_from={} held={} empty={}",
                     std::exchange(shut_since_, 0), last.reason, last.peer.HostText(), last.calls.held,
                     last.calls.empty);
}

}  // namespace penstock::broker
