#include "common/http/metrics_server.h"

#include <microhttpd.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <future>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <system_error>
#include <thread>
#include <tuple>
#include <utility>

#include "common/http/listen_address.h"
#include "common/mutex.h"
#include "common/peer.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr char kText[] = "text/plain; charset=utf-8";
constexpr char kMethods[] = "GET, HEAD, OPTIONS";
constexpr size_t kBlockingRequestsMax = 8;
constexpr size_t kRequestBytesMax = 16 << 10;  // with what the library needs to answer it

struct Answer {
  unsigned int status = MHD_HTTP_OK;
  const char* content_type = kText;
  std::shared_ptr<const std::string> body;  // many may be sent the same
  bool names_methods = false;
};

Answer Text(unsigned int status, std::string text) {
  return {status, kText, std::make_shared<const std::string>(std::move(text))};
}

Answer AnswerOf(HttpReply reply) {
  return {reply.status, reply.content_type, std::make_shared<const std::string>(std::move(reply.body))};
}

sockaddr_storage PeerAddressOf(int fd) {
  sockaddr_storage address{};
  socklen_t size = sizeof(address);
  getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size);
  return address;
}

// One connection.
struct Client {
  int fd = -1;
  HostBytes network = {};
  uint64_t since = 0;   // greater: it has been doing for less time what it does
  bool asking = false;  // it has sent a whole request, and has no whole answer yet
  bool ended = false;   // given up for another
  // The text that it asked for; null: none, or it is not made yet.
  std::shared_ptr<const std::string> metrics = {};
  std::optional<Answer> routed = {};  // the reply of a route's handler; see PendingRoutes
};

// Who is connected. There is always room for one more: of the address that has most connections the one gives way that
// has been silent for the longest time; those who have asked for something are the last. From one thread.
class Clients {
 public:
  explicit Clients(size_t connections_max) : connections_max_(connections_max) {}

  // Shuts another down, if there are too many.
  Client* Add(int fd) {
    if (open_ >= connections_max_) MakeRoom();
    clients_.push_back({.fd = fd, .network = Peer::From(PeerAddressOf(fd)).Network(), .since = ++moments_});
    ++open_;
    return &clients_.back();
  }

  // Its request begins, or its answer has been sent.
  void SetAsking(Client* client, bool asking) {
    client->asking = asking;
    client->since = ++moments_;
    client->metrics = nullptr;
    client->routed.reset();
  }

  void Remove(Client* client) {
    if (!client->ended) --open_;
    clients_.remove_if([client](const Client& each) { return &each == client; });
  }

 private:
  void MakeRoom() {
    std::map<HostBytes, size_t> counts;
    for (const Client& client : clients_) counts[client.network] += client.ended ? 0 : 1;
    const HostBytes most = std::max_element(counts.begin(), counts.end(), [](const auto& a, const auto& b) {
                             return a.second < b.second;
                           })->first;
    const auto rank = [&most](const Client& client) {
      return std::tuple(client.ended, client.network != most, client.asking, client.since);
    };
    const auto last = std::min_element(clients_.begin(), clients_.end(),
                                       [&rank](const Client& a, const Client& b) { return rank(a) < rank(b); });
    last->ended = true;
    --open_;
    shutdown(last->fd, SHUT_RDWR);  // whoever reads from it closes it
  }

  const size_t connections_max_;
  std::list<Client> clients_;
  size_t open_ = 0;  // without those that have ended
  uint64_t moments_ = 0;
};

MHD_Result Send(MHD_Connection* connection, const Answer& answer) {
  auto* const body = new std::shared_ptr<const std::string>(answer.body);
  MHD_Response* const response = MHD_create_response_from_buffer_with_free_callback_cls(
      answer.body->size(), const_cast<char*>(answer.body->data()),  // it only reads
      [](void* kept) { delete static_cast<std::shared_ptr<const std::string>*>(kept); }, body);
  if (response == nullptr) return MHD_NO;
  MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, answer.content_type);
  if (answer.names_methods) MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, kMethods);
  MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
  MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
  // The library accepts no connection after it was refused a descriptor, until one of those that it has ends.
  MHD_add_response_header(response, MHD_HTTP_HEADER_CONNECTION, "close");
  const MHD_Result queued = MHD_queue_response(connection, answer.status, response);
  MHD_destroy_response(response);
  return queued;
}

HttpQuery QueryOf(MHD_Connection* connection) {
  const auto add = [](void* out, MHD_ValueKind, const char* key, size_t key_size, const char* value,
                      size_t value_size) {
    static_cast<HttpQuery*>(out)->emplace_back(std::string_view(key, key_size), std::string_view(value, value_size));
    return MHD_YES;
  };
  HttpQuery query;
  MHD_get_connection_values_n(connection, MHD_GET_ARGUMENT_KIND, add, &query);
  return query;
}

// The connections that are suspended until a route's handler responds. Handlers share ownership, because they may
// respond after the server has stopped. Any thread.
class PendingRoutes {
 public:
  // Returns what to send now, or suspends the connection.
  std::optional<Answer> AnswerOrSuspend(MHD_Connection* connection, const Client& client, size_t pending_max) {
    MutexLock lock(mu_);
    if (client.routed) return client.routed;
    if (stopped_) return Text(MHD_HTTP_SERVICE_UNAVAILABLE, "503: the server is stopping\n");
    if (suspended_.size() >= pending_max) return Text(MHD_HTTP_SERVICE_UNAVAILABLE, "503: too many pending requests\n");
    suspended_.insert(connection);
    MHD_suspend_connection(connection);
    return std::nullopt;
  }

  void Resume(MHD_Connection* connection, Client* client, HttpReply reply) {
    MutexLock lock(mu_);
    if (suspended_.erase(connection) == 0) return;
    client->routed = AnswerOf(std::move(reply));
    MHD_resume_connection(connection);
  }

  void Stop() {
    MutexLock lock(mu_);
    stopped_ = true;
    for (MHD_Connection* connection : std::exchange(suspended_, {})) MHD_resume_connection(connection);
  }

 private:
  Mutex mu_;
  std::set<MHD_Connection*> suspended_ ABSL_GUARDED_BY(mu_);
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
};

class MetricsServerImpl : public MetricsServer {
 public:
  explicit MetricsServerImpl(Options options) : options_(std::move(options)), clients_(options_.connections_max) {}

  absl::Status Listen() {
    ASSIGN_OR_RETURN(const ListenAddress address, ParseListenAddress(options_.address));
    // The library opens sockets, too, but does not say why it could not.
    const auto sockets = BindHost(address.host, std::to_string(address.port), BindMode::kListenOnFirst);
    if (!sockets.ok()) return absl::UnavailableError(sockets.status().message());
    const int fd = sockets->front().fd;
    port_ = Peer::From(sockets->front().address).port;
    // Those that give way are there until the library has looked at them.
    const auto connections = static_cast<unsigned int>(2 * options_.connections_max + 16);
    daemon_ = MHD_start_daemon(MHD_USE_EPOLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME, 0, nullptr, nullptr, Handle,
                               this, MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT, connections,
                               MHD_OPTION_CONNECTION_MEMORY_LIMIT, kRequestBytesMax, MHD_OPTION_CONNECTION_TIMEOUT,
                               static_cast<unsigned int>(absl::ToInt64Seconds(options_.idle_time)),
                               MHD_OPTION_STRICT_FOR_CLIENT, 1, MHD_OPTION_NOTIFY_CONNECTION, Connected, this,
                               MHD_OPTION_NOTIFY_COMPLETED, Answered, this, MHD_OPTION_END);
    if (daemon_ == nullptr) {
      close(fd);
      return absl::UnavailableError("cannot listen: out of threads or file descriptors");
    }
    maker_ = std::thread([this] { MakeMetrics(); });
    return absl::OkStatus();
  }

  int port() const override { return port_; }

  ~MetricsServerImpl() override {
    if (daemon_ == nullptr) return;
    std::list<std::future<void>> threads;
    {
      MutexLock lock(mu_);
      stopping_ = true;
      threads.swap(threads_);
    }
    threads.clear();  // joins them
    changed_.Signal();
    maker_.join();
    {
      MutexLock lock(mu_);
      for (const auto& [connection, client] : std::exchange(waiting_, {})) MHD_resume_connection(connection);
    }
    pending_routes_->Stop();
    MHD_stop_daemon(daemon_);
  }

 private:
  // Both begin and end of a connection.
  static void Connected(void* self, MHD_Connection* connection, void** client, MHD_ConnectionNotificationCode what) {
    Clients& clients = static_cast<MetricsServerImpl*>(self)->clients_;
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
      *client = clients.Add(MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd);
    } else {
      clients.Remove(static_cast<Client*>(*client));
    }
  }

  static void Answered(void* self, MHD_Connection*, void** client, MHD_RequestTerminationCode) {
    if (*client != nullptr)
      static_cast<MetricsServerImpl*>(self)->clients_.SetAsking(static_cast<Client*>(*client), false);
  }

  // Called once a request's head is there, again when all of it is, and again when a wait is over.
  static MHD_Result Handle(void* self, MHD_Connection* connection, const char* path, const char* method, const char*,
                           const char*, size_t* body_bytes, void** client) {
    auto& server = *static_cast<MetricsServerImpl*>(self);
    if (*client == nullptr) {
      *client = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
      server.clients_.SetAsking(static_cast<Client*>(*client), true);
      const std::string_view asked = method;
      if (asked == MHD_HTTP_METHOD_GET || asked == MHD_HTTP_METHOD_HEAD || asked == MHD_HTTP_METHOD_OPTIONS) {
        return MHD_YES;
      }
      Answer refusal = Text(MHD_HTTP_METHOD_NOT_ALLOWED, fmt::format("405: allowed methods: {}\n", kMethods));
      refusal.names_methods = true;
      return Send(connection, refusal);
    }
    if (std::exchange(*body_bytes, 0) > 0) return MHD_YES;  // whatever it says
    if (std::string_view(method) == MHD_HTTP_METHOD_OPTIONS)
      return Send(connection, server.AnswerOptions(connection, path));
    if (const auto route = server.options_.routes.find(path); route != server.options_.routes.end()) {
      return server.ServeRoute(route->second, connection, static_cast<Client*>(*client));
    }
    if (const auto route = server.options_.blocking_routes.find(path); route != server.options_.blocking_routes.end()) {
      return server.ServeBlockingRoute(route->second, connection, static_cast<Client*>(*client));
    }
    if (std::string_view(path) != "/metrics") return Send(connection, server.AnswerAtOnce(connection, path));
    return server.SendMetrics(connection, static_cast<Client*>(*client));
  }

  MHD_Result ServeRoute(const HttpHandler& handler, MHD_Connection* connection, Client* client) {
    if (const auto answer = pending_routes_->AnswerOrSuspend(connection, *client, options_.connections_max / 2)) {
      return Send(connection, *answer);
    }
    handler(QueryOf(connection), [pending = pending_routes_, connection, client](HttpReply reply) {
      pending->Resume(connection, client, std::move(reply));
    });
    return MHD_YES;
  }

  MHD_Result ServeBlockingRoute(const BlockingHttpHandler& handler, MHD_Connection* connection, Client* client) {
    // The socket stays open while its connection is suspended.
    const auto cancelled = [this, fd = client->fd] {
      pollfd closed = {fd, POLLRDHUP, 0};
      if (poll(&closed, 1, 0) > 0) return true;
      MutexLock lock(mu_);
      return stopping_;
    };
    const auto start = [&](const HttpQuery& query, const HttpRespond& respond) {
      if (!TryStartThread([&handler, query, respond, cancelled] { respond(handler(query, cancelled)); })) {
        respond({MHD_HTTP_SERVICE_UNAVAILABLE, "503: too many pending requests, or the server is stopping\n"});
      }
    };
    return ServeRoute(start, connection, client);
  }

  bool TryStartThread(std::function<void()> work) {
    MutexLock lock(mu_);
    threads_.remove_if(
        [](const auto& thread) { return thread.wait_for(std::chrono::seconds(0)) == std::future_status::ready; });
    if (stopping_ || threads_.size() >= kBlockingRequestsMax) return false;
    try {
      threads_.push_back(std::async(std::launch::async, std::move(work)));
    } catch (const std::system_error&) {
      return false;  // out of threads
    }
    return true;
  }

  Answer AnswerAtOnce(MHD_Connection* connection, std::string_view path) const {
    return AnswerOf(options_.probes(path, QueryOf(connection)));
  }

  // Load balancers probe with OPTIONS, too (HAProxy does unless it is told otherwise): they learn what GET would tell
  // them. No metrics are made for it.
  Answer AnswerOptions(MHD_Connection* connection, std::string_view path) const {
    const bool is_deferred =
        path == "/metrics" || options_.routes.contains(path) || options_.blocking_routes.contains(path);
    Answer answer = path == "*" || is_deferred ? Text(MHD_HTTP_OK, "") : AnswerAtOnce(connection, path);
    answer.names_methods = true;
    return answer;
  }

  // Now, if the text has been made that it waited for.
  MHD_Result SendMetrics(MHD_Connection* connection, Client* client) {
    MutexLock lock(mu_);
    if (client->metrics != nullptr) {
      return Send(connection, {MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", client->metrics});
    }
    if (stopping_) return MHD_NO;
    // Who waits takes the place of a probe.
    if (waiting_.size() >= options_.connections_max / 2) {
      return Send(connection, Text(MHD_HTTP_SERVICE_UNAVAILABLE, "503: too many pending metrics requests\n"));
    }
    waiting_.emplace_back(connection, client);
    MHD_suspend_connection(connection);
    changed_.Signal();
    return MHD_YES;
  }

  // One text answers all who asked before it was begun: a hundred scrapers cost as much as one.
  void MakeMetrics() {
    while (true) {
      size_t count = 0;
      {
        MutexLock lock(mu_);
        while (waiting_.empty() && !stopping_) changed_.Wait(mu_);
        if (stopping_) return;
        count = waiting_.size();
      }
      const auto text = std::make_shared<const std::string>(options_.metrics());
      MutexLock lock(mu_);
      for (; count > 0; --count) {
        const auto [connection, client] = waiting_.front();
        waiting_.pop_front();
        client->metrics = text;
        MHD_resume_connection(connection);
      }
    }
  }

  // Constant after construction.
  const Options options_;
  const std::shared_ptr<PendingRoutes> pending_routes_ = std::make_shared<PendingRoutes>();

  Clients clients_;  // of the library's thread

  // Constant after Listen.
  MHD_Daemon* daemon_ = nullptr;
  int port_ = 0;
  std::thread maker_;  // of metrics, since that may wait for the core

  Mutex mu_;
  CondVar changed_;
  std::deque<std::pair<MHD_Connection*, Client*>> waiting_ ABSL_GUARDED_BY(mu_);  // for metrics; suspended
  std::list<std::future<void>> threads_ ABSL_GUARDED_BY(mu_);                     // of blocking routes
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace

absl::StatusOr<std::unique_ptr<MetricsServer>> MetricsServer::Start(Options options) {
  auto server = std::make_unique<MetricsServerImpl>(std::move(options));
  RETURN_IF_ERROR(server->Listen());
  return std::unique_ptr<MetricsServer>(std::move(server));
}

}  // namespace penstock
