#ifndef PENSTOCK_BROKER_SERVER_SQS_PORT_H_
#define PENSTOCK_BROKER_SERVER_SQS_PORT_H_

#include <cstddef>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "broker/api/api.h"
#include "broker/options/options.h"
#include "broker/sqs/http/endpoint.h"
#include "broker/web/server/web_server.h"

namespace penstock::broker {

// The SQS port, configured from the broker's options. It has its own thread and connection limit.
class SqsPort {
 public:
  // Listens, but accepts nothing before Serve. Returns null without sqs.address. The references outlive it.
  static absl::StatusOr<std::unique_ptr<SqsPort>> Open(const BrokerOptions& options, size_t connections_max, Api& api);

  int port() const { return server_->port(); }
  const std::string& url() const { return url_; }
  web::Metrics metrics() const { return server_->metrics(); }

  void Serve();
  void StopRetries() { endpoint_->StopRetries(); }
  void Stop(absl::Duration grace) { server_->Stop(grace); }

 private:
  std::string url_;
  std::unique_ptr<sqs::Endpoint> endpoint_;
  std::unique_ptr<WebServer> server_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_SQS_PORT_H_
