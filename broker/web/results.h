#ifndef PENSTOCK_BROKER_WEB_RESULTS_H_
#define PENSTOCK_BROKER_WEB_RESULTS_H_

// A task's result as a plain web resource: /tasks/ID/result, and a link to it.

#include <memory>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "broker/api/api.h"
#include "broker/web/server/exchange.h"

namespace penstock::broker {

// Without `task_id`, the query parameters queue and uniqueKey select the task.
void ServeResult(Api& api, std::string_view task_id, Caller caller, const std::shared_ptr<Exchange>& exchange);
// `link`: what follows kResultLink.path.
void ServeLink(Api& front, std::string_view link, const std::shared_ptr<Exchange>& exchange);

// The value of Cache-Control for a result that may be shown for `left` more. A shared cache may keep only a link. It
// asks again in time, so that it can show a stale copy while the broker is away, and still none beyond the end.
std::string CacheControlFor(absl::Duration left, bool link);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_RESULTS_H_
