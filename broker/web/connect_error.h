#ifndef PENSTOCK_BROKER_WEB_CONNECT_ERROR_H_
#define PENSTOCK_BROKER_WEB_CONNECT_ERROR_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "broker/web/server/exchange.h"

namespace penstock::broker {

// How a call ended, as the Connect protocol says it.
struct ConnectStatus {
  // Implicit, because it is a status. NOLINTNEXTLINE(google-explicit-constructor)
  ConnectStatus(const absl::Status& status);

  bool ok() const { return code == absl::StatusCode::kOk; }
  int HttpStatus() const;
  std::string Json() const;

  absl::StatusCode code;
  std::string message;
  std::vector<std::pair<std::string, std::string>> details;  // the type's URL or name, and the message
  std::optional<absl::Duration> retry_after;
};

// Adds an ErrorInfo detail.
absl::Status WithErrorReason(absl::Status status, const char* reason);

// As the whole answer. `http_status` 0: that of its code.
void AnswerError(Exchange& exchange, const ConnectStatus& error, int http_status = 0);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_CONNECT_ERROR_H_
