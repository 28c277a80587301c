#ifndef PENSTOCK_CLIENT_CLI_DEBUG_HTTP_GET_H_
#define PENSTOCK_CLIENT_CLI_DEBUG_HTTP_GET_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock::cli::debug {

struct HttpResponse {
  int status = 0;
  std::string body;
};

// Sends one HTTP/1.0 request to a metrics port at host:port. `timeout` limits each step, and the server may take
// `extra_wait` longer to respond.
absl::StatusOr<HttpResponse> HttpGet(const std::string& address, const std::string& target, absl::Duration timeout,
                                     absl::Duration extra_wait);

}  // namespace penstock::cli::debug

#endif  // PENSTOCK_CLIENT_CLI_DEBUG_HTTP_GET_H_
