#ifndef PENSTOCK_COMMON_HTTP_METRICS_SERVER_H_
#define PENSTOCK_COMMON_HTTP_METRICS_SERVER_H_

// The plain HTTP server behind the metrics and health ports of broker and worker. It accepts GET, HEAD and OPTIONS.
//
// libmicrohttpd's thread serves all connections and never waits. Everything slow runs on other threads, so scrapers
// and idle clients cannot delay probes.

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock {

struct HttpReply {
  unsigned int status = 200;
  std::string body;
  const char* content_type = "text/plain; charset=utf-8";  // a literal
};
// The decoded query parameters, in order.
using HttpQuery = std::vector<std::pair<std::string, std::string>>;
// Call it once, from any thread. It does nothing after the server has stopped.
using HttpRespond = std::function<void(HttpReply)>;
// Runs on the server's thread and must not block.
using HttpHandler = std::function<void(const HttpQuery&, const HttpRespond&)>;
// Runs on its own thread. It must return soon after `cancelled` does: the client has left, or the server is stopping.
using BlockingHttpHandler = std::function<HttpReply(const HttpQuery&, const std::function<bool()>& cancelled)>;
using BlockingHttpRoutes = std::map<std::string, BlockingHttpHandler, std::less<>>;

class MetricsServer {
 public:
  struct Options {
    std::string address;                          // port 0 picks a free port
    size_t connections_max = 64;                  // one more closes the least active connection
    absl::Duration idle_time = absl::Minutes(1);  // whole seconds
    // Returns the body of /metrics. It may block; concurrent requests share one call.
    std::function<std::string()> metrics;
    std::map<std::string, HttpHandler, std::less<>> routes = {};
    BlockingHttpRoutes blocking_routes = {};
    // Serves all other paths on the server's thread, and must not block.
    std::function<HttpReply(std::string_view path, const HttpQuery&)> probes;
  };

  // InvalidArgument for a malformed address, Unavailable if it cannot be bound.
  static absl::StatusOr<std::unique_ptr<MetricsServer>> Start(Options options);
  // Closes all connections and joins all threads.
  virtual ~MetricsServer() = default;
  virtual int port() const = 0;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_HTTP_METRICS_SERVER_H_
