#ifndef PENSTOCK_CLIENT_TRACE_CONTEXT_H_
#define PENSTOCK_CLIENT_TRACE_CONTEXT_H_

// Which trace an enqueue belongs to, in the words of W3C Trace Context. It travels as the task's headers traceparent
// and tracestate, unless the task has a traceparent of its own. Inside a handler that is the trace of its task, without
// anybody's doing.

#include <functional>
#include <string>

#include "absl/status/status.h"

namespace penstock {

struct TraceContext {
  std::string traceparent = {};  // "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"; empty: no trace
  std::string tracestate = {};
  std::string baggage = {};  // W3C Baggage
};

// For programs that use a tracing library: `current` tells the context of the thread that calls it. Every enqueue asks
// it first; when it answers none, or something that is no traceparent, the TraceScope counts. Null ends that. Any
// thread.
//
//   penstock::SetTraceSource([] {
//     const auto span = opentelemetry::trace::Tracer::GetCurrentSpan()->GetContext();
//     return penstock::TraceContext{ToTraceparent(span), span.trace_state()->ToHeader()};
//   });
void SetTraceSource(std::function<TraceContext()> current);

// Enqueues of this thread belong to `trace` until the scope ends; scopes may stand in one another. Handlers have one;
// a thread that a handler starts needs one of its own: TraceScope scope(CurrentTrace()), asked before it starts.
class TraceScope {
 public:
  explicit TraceScope(TraceContext trace);
  ~TraceScope();
  TraceScope(const TraceScope&) = delete;
  TraceScope& operator=(const TraceScope&) = delete;

 private:
  const TraceContext trace_;
  const TraceContext* const outer_;
};

// What an enqueue of this thread would take along.
TraceContext CurrentTrace();

// Adds a trace to the headers of a task that has none: a std::map, or a message's field. Leaves out what would exceed
// the default of limits.headers. Returns false if that is the baggage.
template <class Headers>
bool AddTrace(const TraceContext& trace, Headers* headers) {
  if (trace.traceparent.empty() || headers->contains("traceparent")) return true;
  constexpr size_t kDefaultLimit = 8 << 10;
  size_t bytes = 0;
  for (const auto& header : *headers) bytes += header.first.size() + header.second.size();
  const bool limit_was_raised = bytes > kDefaultLimit;
  const auto add = [&](const std::string& name, const std::string& value) {
    if (value.empty()) return true;
    if (!limit_was_raised && bytes + name.size() + value.size() > kDefaultLimit) return false;
    bytes += name.size() + value.size();
    (*headers)[name] = value;
    return true;
  };
  if (!headers->contains("baggage") && !add("baggage", trace.baggage)) return false;
  if (add("traceparent", trace.traceparent)) add("tracestate", trace.tracestate);
  return true;
}

// AddTrace for an enqueue, which must not lose baggage: it carries application data, and is part of cache keys.
template <class Headers>
absl::Status PropagateTrace(const TraceContext& trace, Headers* headers) {
  if (AddTrace(trace, headers)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "headers: the trace's baggage does not fit into 8 KiB of headers; move large values into the payload");
}

// The trace that a task's headers name. Empty also when what they say is no traceparent: tracing fails no enqueue.
TraceContext ToTraceContext(std::string traceparent, std::string tracestate, std::string baggage = {});
template <class Headers>
TraceContext TraceOf(const Headers& headers) {
  const auto traceparent = headers.find("traceparent");
  if (traceparent == headers.end()) return {};
  const auto value_of = [&](const char* name) {
    const auto header = headers.find(name);
    return header == headers.end() ? std::string() : header->second;
  };
  return ToTraceContext(traceparent->second, value_of("tracestate"), value_of("baggage"));
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TRACE_CONTEXT_H_
