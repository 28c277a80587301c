#ifndef PENSTOCK_BROKER_SERVER_WEB_EDGE_H_
#define PENSTOCK_BROKER_SERVER_WEB_EDGE_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "broker/api/api.h"
#include "broker/options/options.h"
#include "broker/web/server/web_server.h"
#include "broker/web/web_site.h"

namespace penstock::broker {

// The web port, as the broker's options ask for it.
class WebEdge {
 public:
  // Listens, but answers nothing before Serve. Null: this broker has no web port.
  static absl::StatusOr<std::unique_ptr<WebEdge>> Open(const BrokerOptions& options, size_t connections_max);

  int port() const { return server_->port(); }
  std::string url() const { return url_.ToString(); }
  web::Metrics metrics() const { return server_->metrics(); }

  // `api` is used until Stop has returned.
  void Serve(Api& api, std::function<Health()> health);
  void Stop(absl::Duration grace) {
    server_->Stop(grace);
    if (site_ != nullptr) site_->Stop();
  }

 private:
  explicit WebEdge(const BrokerOptions& options) : options_(options) {}

  const BrokerOptions& options_;
  WebUrl url_;
  size_t connections_max_ = 0;
  std::unique_ptr<WebSite> site_;
  std::unique_ptr<WebServer> server_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_WEB_EDGE_H_
