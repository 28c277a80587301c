#include "common/grpc/grpc_log.h"

#include <atomic>
#include <cstdlib>

#include "common/logging.h"
#include "grpc/support/log.h"
#include "grpcpp/version_info.h"

#if GRPC_CPP_VERSION_MINOR >= 65
#include "absl/log/globals.h"
#include "absl/log/initialize.h"
#include "absl/log/log_sink.h"
#include "absl/log/log_sink_registry.h"
#endif

namespace penstock {
namespace {

std::atomic<spdlog::level::level_enum> g_errors = spdlog::level::warn;

#if GRPC_CPP_VERSION_MINOR >= 65
class GrpcLogSink final : public absl::LogSink {
 public:
  GrpcLogSink() {
    absl::InitializeLog();
    absl::SetStderrThreshold(absl::LogSeverityAtLeast::kFatal);
    absl::AddLogSink(this);
  }
  void Send(const absl::LogEntry& entry) override {
    const bool error = entry.log_severity() >= absl::LogSeverity::kError;
    LogFor("grpc").log(error ? g_errors.load() : spdlog::level::debug, "{}", entry.text_message());
  }
};

void RedirectGrpcLog() { [[maybe_unused]] static const auto* const sink = new GrpcLogSink; }
#else
void Log(gpr_log_func_args* args) {
  const spdlog::level::level_enum levels[] = {spdlog::level::debug, spdlog::level::info, g_errors};
  LogFor("grpc").log(levels[args->severity], "{}", args->message);
}

void RedirectGrpcLog() { gpr_set_log_function(Log); }
#endif

}  // namespace

void LogForGrpc(spdlog::level::level_enum errors) {
  const char* verbosity = std::getenv("GRPC_VERBOSITY");
  if (verbosity != nullptr && *verbosity != '\0') LogFor("grpc").set_level(spdlog::level::debug);
  g_errors = errors;
  RedirectGrpcLog();
}

}  // namespace penstock
