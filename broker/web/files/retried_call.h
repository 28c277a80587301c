#ifndef PENSTOCK_BROKER_WEB_FILES_RETRIED_CALL_H_
#define PENSTOCK_BROKER_WEB_FILES_RETRIED_CALL_H_

#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "broker/api/api.h"
#include "broker/web/server/exchange.h"
#include "google/protobuf/message.h"

namespace penstock::broker::web::files {

// `reservation` counts a large response against the memory budget until it is released.
using CallDone = std::function<void(const absl::Status& status, std::shared_ptr<void> reservation)>;

// Runs a method of the API for one part of a transfer. The HTTP client cannot repeat a part, so this retries the call
// during a failover or an overload. `done` runs later on the web server's thread. It is dropped if the exchange ends
// before a retry.
void CallWithRetries(Api& api, Caller caller, std::shared_ptr<Exchange> exchange,
                     std::shared_ptr<const google::protobuf::Message> request,
                     std::shared_ptr<google::protobuf::Message> response, CallDone done);

}  // namespace penstock::broker::web::files

#endif  // PENSTOCK_BROKER_WEB_FILES_RETRIED_CALL_H_
