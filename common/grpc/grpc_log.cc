#include "common/grpc/grpc_log.h"

#include <atomic>
#include <cstdlib>

#include "common/logging.h"
#include "grpc/support/log.h"

namespace penstock {
namespace {

std::atomic<spdlog::level::level_enum> g_errors = spdlog::level::warn;

void Log(gpr_log_func_args* args) {
  const spdlog::level::level_enum levels[] = {spdlog::level::debug, spdlog::level::info, g_errors};
  LogFor("grpc").log(levels[args->severity], "{}", args->message);
}

}  // namespace

void LogForGrpc(spdlog::level::level_enum errors) {
  const char* verbosity = std::getenv("GRPC_VERBOSITY");
  if (verbosity != nullptr && *verbosity != '\0') LogFor("grpc").set_level(spdlog::level::debug);
  g_errors = errors;
  gpr_set_log_function(Log);
}

}  // namespace penstock
