#ifndef PENSTOCK_BROKER_WEB_OUTPUT_EVENT_STREAMS_H_
#define PENSTOCK_BROKER_WEB_OUTPUT_EVENT_STREAMS_H_

#include <cstddef>
#include <memory>
#include <optional>
#include <string_view>

#include "broker/api/api.h"
#include "broker/web/server/exchange.h"
#include "broker/web/signed_links.h"

namespace penstock::broker::web {

// Serves output streams as server-sent events, on the web server's thread.
class EventStreams {
 public:
  // Readers leave a quarter of the port's connections to the API and the dashboard.
  EventStreams(Api& api, size_t max_connections) : api_(api), max_readers_(max_connections - max_connections / 4) {}

  void ServeTask(std::string_view task_id, Caller caller, const std::shared_ptr<Exchange>& exchange);
  // `token` is the last segment of a signed URL.
  void ServeLink(std::string_view token, const std::shared_ptr<Exchange>& exchange);

 private:
  void Start(std::string_view task_id, Caller caller, const std::optional<VerifiedLink>& link,
             const std::shared_ptr<Exchange>& exchange);

  Api& api_;
  const size_t max_readers_;
  absl::Duration next_warning_ = -absl::InfiniteDuration();
  // The exchange of each reader holds a copy until it is over.
  const std::shared_ptr<void> seat_ = std::make_shared<char>();
};

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_OUTPUT_EVENT_STREAMS_H_
