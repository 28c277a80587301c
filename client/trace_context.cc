#include "client/trace_context.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <string_view>
#include <utility>

#include "common/mutex.h"

namespace penstock {
namespace {

// Of a tracestate; a longer one may be dropped (W3C Trace Context, 3.3.1.5).
constexpr size_t kStateMax = 512;

struct Source {
  std::atomic<bool> is_set = false;  // most programs have none
  Mutex mu;
  std::shared_ptr<const std::function<TraceContext()>> current ABSL_GUARDED_BY(mu);
};

Source& TheSource() {
  static Source source;
  return source;
}

thread_local const TraceContext* innermost = nullptr;

bool IsHex(std::string_view text) { return text.find_first_not_of("0123456789abcdef") == std::string_view::npos; }
bool IsZero(std::string_view text) { return text.find_first_not_of('0') == std::string_view::npos; }

// version "-" trace "-" parent "-" flags, of 2, 32, 16 and 2 digits; later versions may say more after that.
bool IsTraceparent(std::string_view text) {
  if (text.size() < 55 || text.size() > 256 || text[2] != '-' || text[35] != '-' || text[52] != '-') return false;
  const std::string_view version = text.substr(0, 2);
  const std::string_view trace = text.substr(3, 32);
  const std::string_view parent = text.substr(36, 16);
  if (!IsHex(version) || !IsHex(trace) || !IsHex(parent) || !IsHex(text.substr(53, 2))) return false;
  if (version == "ff" || IsZero(trace) || IsZero(parent)) return false;
  return text.size() == 55 || (version != "00" && text[55] == '-');
}

bool IsPrintable(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

}  // namespace

TraceContext ToTraceContext(std::string traceparent, std::string tracestate, std::string baggage) {
  if (!IsTraceparent(traceparent) || !IsPrintable(traceparent)) return {};
  if (tracestate.size() > kStateMax || !IsPrintable(tracestate)) tracestate.clear();
  if (!IsPrintable(baggage)) baggage.clear();
  return {std::move(traceparent), std::move(tracestate), std::move(baggage)};
}

void SetTraceSource(std::function<TraceContext()> current) {
  Source& source = TheSource();
  const bool is_set = current != nullptr;
  MutexLock lock(source.mu);
  source.current = std::make_shared<const std::function<TraceContext()>>(std::move(current));
  source.is_set = is_set;
}

TraceScope::TraceScope(TraceContext trace) : trace_(std::move(trace)), outer_(std::exchange(innermost, &trace_)) {}

TraceScope::~TraceScope() { innermost = outer_; }

TraceContext CurrentTrace() {
  if (Source& source = TheSource(); source.is_set) {
    std::shared_ptr<const std::function<TraceContext()>> current;
    {
      MutexLock lock(source.mu);
      current = source.current;
    }
    if (*current != nullptr) {  // it may have been taken back meanwhile
      TraceContext trace = (*current)();
      trace = ToTraceContext(std::move(trace.traceparent), std::move(trace.tracestate), std::move(trace.baggage));
      if (!trace.traceparent.empty()) return trace;
    }
  }
  return innermost == nullptr ? TraceContext() : *innermost;
}

}  // namespace penstock
