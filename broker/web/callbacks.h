#ifndef PENSTOCK_BROKER_WEB_CALLBACKS_H_
#define PENSTOCK_BROKER_WEB_CALLBACKS_H_

#include <memory>
#include <string_view>

#include "broker/api/api.h"
#include "broker/web/server/exchange.h"

namespace penstock::broker::web {

// Turns a POST to a callback URL into FinishCallback. The signed `token` replaces the sender's credentials.
void ServeCallback(Api& api, std::string_view token, const Caller& sender, const std::shared_ptr<Exchange>& exchange);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_CALLBACKS_H_
