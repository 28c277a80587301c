#ifndef PENSTOCK_COMMON_CACHE_HEADERS_H_
#define PENSTOCK_COMMON_CACHE_HEADERS_H_

// The headers that default cache keys leave out.

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"

namespace penstock {

// A missing entry only causes cache misses, but a wrong one shares results. "*" ends a prefix.
// clang-format off
inline constexpr std::string_view kHeadersIgnoredByCache[] = {
    "traceparent", "tracestate", "b3", "x-b3-*", "uber-trace-id", "ot-tracer-*", "grpc-trace-bin", "x-amzn-trace-id",
    "x-cloud-trace-context", "x-datadog-*", "dd-pathway-ctx*", "sentry-trace", "newrelic", "elastic-apm-traceparent",
    "x-instana-*", "x-dynatrace", "sw8", "sw8-x",
    "penstock-positional", "penstock-schedule", "penstock-tick", "penstock-rerun-of", "penstock-origin",
    "penstock-dead-letter-source", "penstock-unique-key", "penstock-sqs-trace", "penstock-sqs-deduplication-id"};
// clang-format on

inline bool IsIgnoredByCache(const std::string& name) {
  const std::string lower = absl::AsciiStrToLower(name);
  return std::ranges::any_of(kHeadersIgnoredByCache, [&](std::string_view pattern) {
    return pattern.ends_with('*') ? lower.starts_with(pattern.substr(0, pattern.size() - 1)) : lower == pattern;
  });
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_CACHE_HEADERS_H_
