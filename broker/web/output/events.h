#ifndef PENSTOCK_BROKER_WEB_OUTPUT_EVENTS_H_
#define PENSTOCK_BROKER_WEB_OUTPUT_EVENTS_H_

// The format of an output stream as server-sent events (docs/reference/http.md). The data of every event is one line of
// JSON, so a value cannot forge an event.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "penstock/v1/output_service.pb.h"

namespace penstock::broker::web {

// The ID of the events `end` and `failure`.
inline constexpr std::string_view kFinalEventId = "end";

// `show_error`: whether `end` says why the task did not complete.
std::string FormatEvents(const v1::StreamOutputResponse& response, bool show_error);
std::string FormatFailure(const absl::Status& status);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_OUTPUT_EVENTS_H_
