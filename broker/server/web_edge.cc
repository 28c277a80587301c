#include "broker/server/web_edge.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "common/http/listen_address.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Under which name others reach a port that listens there.
std::string HostOfUrl(const std::string& listening) {
  if (listening == "0.0.0.0" || listening == "::") {
    char name[256] = "localhost";
    gethostname(name, sizeof(name) - 1);
    return name;
  }
  return listening.find(':') == std::string::npos ? listening : "[" + listening + "]";
}

}  // namespace

absl::StatusOr<std::unique_ptr<WebEdge>> WebEdge::Open(const BrokerOptions& options, size_t connections_max) {
  WebServerOptions listening;
  listening.address = options.WebAddress();
  if (listening.address.empty()) return std::unique_ptr<WebEdge>();
  if (options.UsesTls()) listening.tls = options.tls;
  listening.connections_max = connections_max;
  listening.connections_per_address_max = options.grpc.connections_per_address_max;
  listening.body_bytes_max = ConnectHandler::BodyBytesFor(options.grpc.receive_message_bytes_max);
  listening.buffer_bytes_max = std::max<size_t>(options.grpc.memory_max / 8, 2 * listening.body_bytes_max);
  absl::StatusOr<std::unique_ptr<WebServer>> server = WebServer::Open(listening);
  // A configuration that says nothing of this port must start, as it did before there was one.
  if (!server.ok() && options.web.address == kAutoWebAddress) {
    LogFor("web").warn("the dashboard is unavailable (web.address): {}", ToStd(server.status().message()));
    return std::unique_ptr<WebEdge>();
  }
  RETURN_IF_ERROR(Annotate(server.status(), "web.address"));
  std::unique_ptr<WebEdge> edge(new WebEdge(options));
  edge->connections_max_ = connections_max;
  edge->server_ = *std::move(server);
  ASSIGN_OR_RETURN(const ListenAddress address, ParseListenAddress(listening.address));
  const std::string own =
      fmt::format("{}://{}:{}", options.UsesTls() ? "https" : "http", HostOfUrl(address.host), edge->port());
  ASSIGN_OR_RETURN(edge->url_, ParseWebUrl(options.web.url.empty() ? own : options.web.url));
  return edge;
}

void WebEdge::Serve(Api& api, std::function<Health()> health) {
  site_ = std::make_unique<WebSite>(api, options_.web, url_, options_.grpc.receive_message_bytes_max, connections_max_,
                                    std::move(health));
  server_->Serve([this](const std::shared_ptr<Exchange>& exchange) { site_->Handle(exchange); },
                 [this](const HttpRequest& head) { return site_->StreamsBody(head); });
}

}  // namespace penstock::broker
