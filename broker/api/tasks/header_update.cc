#include "broker/api/tasks/header_update.h"

#include <algorithm>
#include <string>

#include "broker/model/reserved_headers.h"
#include "common/status_details.h"

namespace penstock::broker {
namespace {

bool ReplacesAllHeaders(const v1::UpdateTaskRequest& request) {
  const auto& paths = request.update_mask().paths();
  return paths.empty() || std::find(paths.begin(), paths.end(), "headers") != paths.end();
}

bool IsTraceContext(std::string_view name) {
  return name == "traceparent" || name == "tracestate" || name == "baggage";
}

bool IsBrokerHeader(std::string_view name) { return name.starts_with("penstock-"); }

// The caller did not set these headers, and so cannot be expected to repeat them.
bool OutlastsReplacement(std::string_view name, const v1::TaskSpec& replacement) {
  if (replacement.headers().empty()) return false;
  if (IsTraceContext(name)) return !replacement.headers().contains("traceparent");
  // The SQS types describe the replaced values.
  return IsBrokerHeader(name) && name != "penstock-sqs-types";
}

}  // namespace

absl::Status CheckReservedHeaders(const v1::TaskSpec& given, const v1::TaskSpec& stored) {
  for (const std::string_view reserved : kReservedHeaders) {
    const std::string name(reserved);
    if (!given.headers().contains(name)) continue;
    if (stored.headers().contains(name) && stored.headers().at(name) == given.headers().at(name)) continue;
    return InvalidField("spec.headers", "cannot change " + name + ", which only the broker sets; omit it");
  }
  return absl::OkStatus();
}

void UpdateHeaders(const v1::UpdateTaskRequest& request, v1::TaskSpec* stored) {
  auto given = request.spec().headers();
  auto& headers = *stored->mutable_headers();
  if (ReplacesAllHeaders(request)) {
    for (const auto& header : headers) {
      if (OutlastsReplacement(header.first, request.spec())) given.insert(header);
    }
    headers.swap(given);
    return;
  }
  for (const std::string& path : request.update_mask().paths()) {
    if (!path.starts_with(kHeaderPathPrefix)) continue;
    const std::string name = path.substr(kHeaderPathPrefix.size());
    headers.erase(name);
    if (const auto found = given.find(name); found != given.end()) headers.insert(*found);
  }
}

size_t CountDroppedHeaders(const v1::UpdateTaskRequest& request, const v1::TaskSpec& stored) {
  const auto& given = request.spec().headers();
  if (given.empty() || !ReplacesAllHeaders(request)) return 0;
  size_t dropped = 0;
  for (const auto& [name, value] : stored.headers()) {
    if (!given.contains(name) && !IsTraceContext(name) && !IsBrokerHeader(name)) ++dropped;
  }
  return dropped;
}

}  // namespace penstock::broker
