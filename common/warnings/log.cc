#include "common/warnings/log.h"

#include <cstdlib>

#include "common/clock.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/warnings/filter.h"
#include "common/warnings/ignore.h"
#include "fmt/format.h"

namespace penstock {
namespace {

WarningFilter FilterFromEnvironment() {
  const char* ignored = std::getenv("PENSTOCK_IGNORE_WARNINGS");
  return WarningFilter(ignored == nullptr ? "" : ignored);
}

struct ProcessWarnings {
  static ProcessWarnings& Get() {
    static auto* const instance = new ProcessWarnings;
    return *instance;
  }

  Mutex mu;
  WarningFilter filter ABSL_GUARDED_BY(mu) = FilterFromEnvironment();
};

}  // namespace

absl::Status IgnoreWarning(std::string_view code, std::string_view subject) {
  ProcessWarnings& process = ProcessWarnings::Get();
  MutexLock lock(process.mu);
  process.filter.Ignore(code, subject);
  return absl::OkStatus();
}

std::optional<std::string> LogWarning(std::string_view component, std::string_view code, std::string_view subject,
                                      std::string_view message) {
  {
    ProcessWarnings& process = ProcessWarnings::Get();
    MutexLock lock(process.mu);
    if (!process.filter.Admit(code, subject, ElapsedNow())) return std::nullopt;
  }
  std::string line = fmt::format("{} [warning {}]", message, code);
  LogFor(component).warn("{}", line);
  return line;
}

bool IsWarningDue(std::string_view code, std::string_view subject) {
  ProcessWarnings& process = ProcessWarnings::Get();
  MutexLock lock(process.mu);
  return process.filter.IsDue(code, subject, ElapsedNow());
}

void ResetWarningsForTest() {
  ProcessWarnings& process = ProcessWarnings::Get();
  MutexLock lock(process.mu);
  process.filter = FilterFromEnvironment();
}

}  // namespace penstock
