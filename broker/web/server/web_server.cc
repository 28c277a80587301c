#include "broker/web/server/web_server.h"

#include <microhttpd.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <thread>
#include <unordered_map>
#include <utility>

#include "broker/rpc/guard/listener.h"
#include "broker/web/server/web_connection.h"
#include "broker/web/server/web_tls.h"
#include "common/clock.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// A peer whose machine is gone is noticed in half a minute, as on the gRPC port.
void KeepAlive(int fd) {
  const auto set = [fd](int level, int option, int value) { setsockopt(fd, level, option, &value, sizeof(value)); };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 20);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 5);
  set(IPPROTO_TCP, TCP_KEEPCNT, 2);
}

class WebServerImpl final : public WebServer {
 public:
  explicit WebServerImpl(WebServerOptions options) : port_{.options = std::move(options)} {}
  ~WebServerImpl() override {
    Stop(absl::ZeroDuration());
    if (daemon_ != nullptr) MHD_stop_daemon(daemon_);
  }

  absl::Status Listen() {
    const WebServerOptions& options = port_.options;
    if (options.tls) {
      ASSIGN_OR_RETURN(tls_, WebTls::Open(*options.tls));
    }
    ListenerOptions listening;
    listening.address = options.address;
    listening.connections_max = options.connections_max;
    listening.connections_per_address_max = options.connections_per_address_max;
    listening.connections_option = options.connections_option;
    ASSIGN_OR_RETURN(listener_, Listener::Open(listening));
    const unsigned int flags = MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_NO_LISTEN_SOCKET;
    // The library wants a certificate to start with. Each connection gets its own from WebTls.
    const auto no_certificate = +[] { return -1; };
    MHD_OptionItem more[] = {
        {tls_ ? MHD_OPTION_HTTPS_CERT_CALLBACK : MHD_OPTION_END, 0, reinterpret_cast<void*>(no_certificate)},
        {MHD_OPTION_END, 0, nullptr}};
    daemon_ = MHD_start_daemon(
        tls_ ? flags | MHD_USE_TLS : flags, 0, nullptr, nullptr, Handle, this, MHD_OPTION_CONNECTION_LIMIT,
        static_cast<unsigned int>(2 * options.connections_max), MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        options.connection_bytes, MHD_OPTION_CONNECTION_TIMEOUT,
        static_cast<unsigned int>(absl::ToInt64Seconds(options.idle_time_max)) + 1, MHD_OPTION_STRICT_FOR_CLIENT, 1,
        MHD_OPTION_NOTIFY_CONNECTION, Connected, this, MHD_OPTION_NOTIFY_COMPLETED, Completed, this,
        MHD_OPTION_URI_LOG_CALLBACK, Targeted, this, MHD_OPTION_ARRAY, more, MHD_OPTION_END);
    if (daemon_ == nullptr || !port_.loop->ok()) return absl::UnavailableError("out of file descriptors");
    port_.loop->Watch(MHD_get_daemon_info(daemon_, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd, EPOLLIN, [] {});
    return absl::OkStatus();
  }

  int port() const override { return listener_->port(); }

  web::Metrics metrics() const override {
    const ListenerFigures connections = listener_->figures();
    MutexLock lock(port_.metrics_mu);
    web::Metrics result = port_.metrics;
    result.connections = connections.open;
    for (const auto& [reason, count] : connections.refused) result.connections_rejected += count;
    return result;
  }

  void Serve(Handler handler, StreamsBody streams_body) override {
    port_.handler = std::move(handler);
    port_.streams_body = std::move(streams_body);
    thread_ = std::thread([this] { Run(); });
    listener_->Start([this](int fd, bool) {
      if (!port_.loop->Post([this, fd] { Take(fd); })) close(fd);
    });
  }

  void Stop(absl::Duration grace) override {
    if (!thread_.joinable()) return;
    listener_->Stop();
    port_.loop->Post([this, grace] { stop_by_ = ElapsedNow() + grace; });
    thread_.join();
  }

 private:
  void Run() {
    // The broker ignores the signal anyway, but a program that only has it in a test may not.
    sigset_t pipe;
    sigemptyset(&pipe);
    sigaddset(&pipe, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &pipe, nullptr);
    while (!stop_by_ || (port_.exchanges > 0 && ElapsedNow() < *stop_by_)) {
      absl::Duration time = stop_by_ ? *stop_by_ - ElapsedNow() : absl::InfiniteDuration();
      MHD_UNSIGNED_LONG_LONG millis = 0;
      if (MHD_get_timeout(daemon_, &millis) == MHD_YES) time = std::min(time, absl::Milliseconds(millis));
      port_.loop->RunOnce(time);
      MHD_run(daemon_);
      while (!port_.deferred.empty()) {
        for (const std::function<void()>& work : std::exchange(port_.deferred, {})) work();
      }
    }
    // The library must not stop with a connection that is suspended.
    for (auto& [handle, connection] : connections_) connection.Cut();
    MHD_run(daemon_);
    MHD_stop_daemon(std::exchange(daemon_, nullptr));
    port_.loop->Close();
  }

  // The library closes the descriptor, also if it does not take it.
  void Take(int fd) {
    sockaddr_storage address{};
    socklen_t size = sizeof(address);
    if (getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) {
      close(fd);
      return;
    }
    KeepAlive(fd);
    MHD_add_connection(daemon_, fd, reinterpret_cast<sockaddr*>(&address), size);
  }

  // Both begin and end of a connection.
  static void Connected(void* self, MHD_Connection* connection, void** context, MHD_ConnectionNotificationCode what) {
    auto& server = *static_cast<WebServerImpl*>(self);
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
      *context =
          &server.connections_.try_emplace(connection, server.port_, connection, server.tls_.get()).first->second;
    } else {
      server.connections_.erase(connection);
    }
  }

  static WebConnection& Of(MHD_Connection* connection) {
    return *static_cast<WebConnection*>(
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context);
  }

  // Called with the request line, before the library decodes it.
  static void* Targeted(void*, const char* target, MHD_Connection* connection) {
    Of(connection).OnTarget(target == nullptr ? "" : target);
    return nullptr;
  }

  // Called once a request's head is there, for each part of its body, when all of it is there, and after a wait.
  static MHD_Result Handle(void*, MHD_Connection* connection, const char* path, const char* method, const char*,
                           const char* part, size_t* part_bytes, void** begun) {
    WebConnection& own = Of(connection);
    if (std::exchange(*begun, &own) == nullptr) return own.OnHead(method, path) ? MHD_YES : MHD_NO;
    if (*part_bytes > 0) return own.OnBody({part, std::exchange(*part_bytes, 0)}) ? MHD_YES : MHD_NO;
    return own.OnWhole() ? MHD_YES : MHD_NO;
  }

  static void Completed(void*, MHD_Connection* connection, void**, MHD_RequestTerminationCode how) {
    Of(connection).OnCompleted(how == MHD_REQUEST_TERMINATED_COMPLETED_OK);
  }

  std::unique_ptr<Listener> listener_;
  std::thread thread_;
  // Of the server's thread, once it runs.
  WebPort port_;
  std::unique_ptr<WebTls> tls_;  // null: plain text
  MHD_Daemon* daemon_ = nullptr;
  std::unordered_map<MHD_Connection*, WebConnection> connections_;
  std::optional<absl::Duration> stop_by_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<WebServer>> WebServer::Open(WebServerOptions options) {
  auto server = std::make_unique<WebServerImpl>(std::move(options));
  RETURN_IF_ERROR(server->Listen());
  return std::unique_ptr<WebServer>(std::move(server));
}

}  // namespace penstock::broker
