#ifndef PENSTOCK_WORKER_DAEMON_PUSH_HEADERS_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_HEADERS_H_

#include <string>
#include <string_view>

namespace penstock::push {

inline constexpr const char* kTraceHeaders[] = {"traceparent", "tracestate", "baggage"};
bool IsTraceHeader(std::string_view lowercase_name);
// Whether the text can be a header's value without changing the structure of the request.
bool IsHeaderValue(std::string_view text);
// Whether the configuration may name this header: it is valid, and neither libcurl nor the handler sets it.
bool IsCustomHeaderName(const std::string& name);
// In the syntax of CURLOPT_HTTPHEADER. REQUIRES: IsHeaderValue(value).
std::string HeaderLine(std::string_view name, std::string_view value);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_HEADERS_H_
