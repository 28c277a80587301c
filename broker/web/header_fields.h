#ifndef PENSTOCK_BROKER_WEB_HEADER_FIELDS_H_
#define PENSTOCK_BROKER_WEB_HEADER_FIELDS_H_

// Standard HTTP headers that stand for request fields: Idempotency-Key and W3C Trace Context.

#include <cstddef>

#include "absl/status/status.h"
#include "broker/web/server/exchange.h"
#include "google/protobuf/message.h"

namespace penstock::broker::web {

// Sets request_id. A method that has side effects but no request_id rejects the header.
absl::Status ApplyIdempotencyKey(const HttpRequest& http, bool has_side_effects, google::protobuf::Message* request);

struct TraceLimits {
  size_t header_bytes_max;   // of one task
  size_t message_bytes_max;  // of the request
};

// Copies the trace context to each task of an enqueue request that has no traceparent of its own.
absl::Status ApplyTraceContext(const HttpRequest& http, const TraceLimits& limits, google::protobuf::Message* request);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_HEADER_FIELDS_H_
