#ifndef PENSTOCK_BROKER_WEB_SERVER_WEB_SERVER_H_
#define PENSTOCK_BROKER_WEB_SERVER_WEB_SERVER_H_

// HTTP/1.1 on libmicrohttpd, with TLS and limits, for answers that come later or in parts. One thread has all
// connections and waits for none.

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/rpc/guard/tls_files.h"
#include "broker/web/server/exchange.h"
#include "broker/web/web_metrics.h"

namespace penstock::broker {

struct WebServerOptions {
  std::string address = "127.0.0.1:0";
  std::optional<TlsOptions> tls = std::nullopt;
  size_t connections_max = 1'000;
  size_t connections_per_address_max = 1'000;
  // The option that sets connections_max, for the log.
  std::string_view connections_option = "limits.web_connections";
  // For a request's headers and I/O buffers. libmicrohttpd clears this memory after every request.
  size_t connection_bytes = 48 << 10;
  // Fill HttpRequest::target instead of HttpRequest::query.
  bool raw_target = false;
  size_t body_bytes_max = 8 << 20;
  // Of all large bodies that are on their way in or out; small ones always have room.
  size_t buffer_bytes_max = 128 << 20;
  // From a connection's begin to the head of its first request; from a head to the end of its body; and from the begin
  // of an answer to the next head. For a streamed body, body_time_max limits each pause of the sender. For a streamed
  // answer with a length, idle_time_max limits each part.
  absl::Duration handshake_time_max = absl::Seconds(10);
  absl::Duration body_time_max = absl::Minutes(1);
  absl::Duration idle_time_max = absl::Minutes(5);
};

class WebServer {
 public:
  using Handler = std::function<void(const std::shared_ptr<Exchange>& exchange)>;
  using StreamsBody = std::function<bool(const HttpRequest& head)>;

  // Listens, but takes no connection before Serve. InvalidArgument: the address or the TLS files are no good.
  // Unavailable: the address is taken.
  static absl::StatusOr<std::unique_ptr<WebServer>> Open(WebServerOptions options);
  // Stops at once.
  virtual ~WebServer() = default;

  virtual int port() const = 0;
  // Any thread.
  virtual web::Metrics metrics() const = 0;
  // `handler` gets each request on the server's thread. If `streams_body` selects a request, the handler gets it before
  // its body, which has no size limit; see Exchange::ReadBody.
  virtual void Serve(Handler handler, StreamsBody streams_body) = 0;
  void Serve(Handler handler) { Serve(std::move(handler), nullptr); }
  // Takes no more connections, lets the answers under way end for up to `grace`, and cuts off the rest. Safe twice.
  virtual void Stop(absl::Duration grace) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_SERVER_WEB_SERVER_H_
