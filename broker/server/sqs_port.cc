#include "broker/server/sqs_port.h"

#include <algorithm>
#include <utility>

#include "common/access/sqs_keys.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

WebServerOptions SqsServerOptions(const BrokerOptions& options, size_t connections_max) {
  WebServerOptions server;
  server.address = options.sqs.address;
  if (options.UsesTls()) server.tls = options.tls;
  // Every long poll needs a connection, and all may come through one load balancer.
  server.connections_max = server.connections_per_address_max = connections_max;
  server.connections_option = "sqs.connections";
  server.connection_bytes = 16 << 10;
  server.raw_target = true;
  server.body_bytes_max = 8 << 20;  // JSON may escape each byte of a 1 MiB message as six
  server.buffer_bytes_max = std::max<size_t>(options.grpc.memory_max / 8, 2 * server.body_bytes_max);
  return server;
}

}  // namespace

absl::StatusOr<std::unique_ptr<SqsPort>> SqsPort::Open(const BrokerOptions& options, size_t connections_max, Api& api) {
  const std::string& address = options.sqs.address;
  if (address.empty()) return std::unique_ptr<SqsPort>();
  std::string master_key;
  if (!options.sqs.key_file.empty()) {
    ASSIGN_OR_RETURN(master_key, sqs_keys::ReadMasterKey(options.sqs.key_file));
  }
  if (connections_max < options.sqs.connections_max) {
    LogFor("server").info("the open file limit is too low for sqs.connections={}: connections={}",
                          options.sqs.connections_max, connections_max);
  }
  absl::StatusOr<std::unique_ptr<WebServer>> server = WebServer::Open(SqsServerOptions(options, connections_max));
  RETURN_IF_ERROR(Annotate(server.status(), "sqs.address"));
  auto opened = std::make_unique<SqsPort>();
  opened->server_ = *std::move(server);
  const std::string own = fmt::format("{}://{}:{}", options.UsesTls() ? "https" : "http",
                                      address.substr(0, address.rfind(':')), opened->port());
  ASSIGN_OR_RETURN(const WebUrl url, ParseWebUrl(options.sqs.url.empty() ? own : options.sqs.url));
  opened->url_ = url.origin + url.prefix;
  opened->endpoint_ = std::make_unique<sqs::Endpoint>(api, options.sqs, opened->url_, std::move(master_key));
  return opened;
}

void SqsPort::Serve() {
  server_->Serve([this](const std::shared_ptr<Exchange>& exchange) { endpoint_->Handle(exchange); });
}

}  // namespace penstock::broker
