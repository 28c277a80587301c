#include "common/profiling/routes.h"

#include "absl/strings/numbers.h"
#include "common/logging.h"
#include "common/profiling/cpu_profiler.h"
#include "common/profiling/heap_profiler.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::profiling {
namespace {

constexpr int kDefaultSeconds = 30;
constexpr int kSecondsMax = 600;

HttpReply ErrorReply(unsigned int status, std::string_view message) {
  return {status, fmt::format("{}: {}\n", status, message)};
}

HttpReply ProfileReply(const absl::StatusOr<Profile>& profile) {
  absl::StatusOr<std::string> encoded = profile.ok() ? EncodePprof(*profile) : profile.status();
  if (encoded.ok()) return {200, *std::move(encoded), "application/octet-stream"};
  const absl::Status& status = encoded.status();
  if (absl::IsCancelled(status)) return ErrorReply(503, "the profile was cancelled by a shutdown or a disconnect");
  return ErrorReply(absl::IsUnimplemented(status) ? 501 : 500, ToStd(status.message()));
}

HttpReply ServeCpuProfile(const HttpQuery& query, const std::function<bool()>& cancelled) {
  int seconds = kDefaultSeconds;
  for (const auto& [name, value] : query) {
    if (query.size() > 1 || name != "seconds" || !absl::SimpleAtoi(value, &seconds) || seconds < 1 ||
        seconds > kSecondsMax) {
      return ErrorReply(400, fmt::format("the only parameter is seconds, an integer from 1 to {}", kSecondsMax));
    }
  }
  return ProfileReply(RecordCpuProfile(absl::Seconds(seconds), cancelled));
}

HttpReply ServeHeapProfile(const HttpQuery& query, const std::function<bool()>&) {
  for (const auto& [name, value] : query) {
    // Go's tools send gc=1 to exclude garbage, and there is none.
    if (name != "gc") return ErrorReply(400, "a heap profile is a binary snapshot; remove the query parameters");
  }
  return ProfileReply(ReadHeapProfile());
}

}  // namespace

BlockingHttpRoutes SetUpRoutes(bool enabled, std::string_view option) {
  BlockingHttpRoutes routes = {{"/debug/pprof/profile", ServeCpuProfile},
                               {"/debug/pprof/heap", ServeHeapProfile},
                               {"/debug/pprof/allocs", ServeHeapProfile}};
  if (!enabled) {
    const HttpReply reply = ErrorReply(404, fmt::format("profiling is disabled; set {} to true and restart", option));
    for (auto& [path, handler] : routes) handler = [reply](const auto&, const auto&) { return reply; };
  } else if (const absl::Status status = StartHeapSampling(); !status.ok()) {
    LogFor("server").warn("heap profiles are unavailable reason=\"{}\"", ToStd(status.message()));
  }
  return routes;
}

}  // namespace penstock::profiling
