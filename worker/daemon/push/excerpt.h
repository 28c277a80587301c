#ifndef PENSTOCK_WORKER_DAEMON_PUSH_EXCERPT_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_EXCERPT_H_

#include <string>
#include <string_view>

#include "worker/daemon/push/http_client.h"
#include "worker/daemon/push/options.h"

namespace penstock::push {

// Returns the first 1 KiB of an error page without what it may echo of the request's secrets: the URL's path and query,
// the token, the callback URL and the configured headers.
std::string RedactedExcerpt(const Options& options, const Request& request, std::string_view body);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_EXCERPT_H_
