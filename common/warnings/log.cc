#include "common/warnings/log.h"

#include <cstdlib>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/warnings/ignore.h"

namespace penstock {
namespace {

struct ProcessWarnings {
  using Key = std::pair<std::string, std::string>;  // a code and its subject; an empty subject stands for all

  ProcessWarnings() {
    const char* const ignored = std::getenv("PENSTOCK_IGNORE_WARNINGS");
    for (const absl::string_view entry : absl::StrSplit(ignored == nullptr ? "" : ignored, ',')) {
      const Key key = absl::StrSplit(absl::StripAsciiWhitespace(entry), absl::MaxSplits(':', 1));
      silent_until[key] = absl::InfiniteDuration();
    }
  }

  static ProcessWarnings& Get() {
    static auto* const kInstance = new ProcessWarnings;
    return *kInstance;
  }

  Mutex mu;
  std::map<Key, absl::Duration> silent_until ABSL_GUARDED_BY(mu);  // by ElapsedNow
};

}  // namespace

absl::Status IgnoreWarning(std::string_view code, std::string_view subject) {
  ProcessWarnings& process = ProcessWarnings::Get();
  MutexLock lock(process.mu);
  process.silent_until[ProcessWarnings::Key(code, subject)] = absl::InfiniteDuration();
  return absl::OkStatus();
}

void LogWarning(std::string_view component, std::string_view code, std::string_view subject, std::string_view message) {
  {
    ProcessWarnings& process = ProcessWarnings::Get();
    MutexLock lock(process.mu);
    const absl::Duration now = ElapsedNow();
    std::erase_if(process.silent_until, [now](const auto& entry) { return entry.second <= now; });
    if (process.silent_until.contains(ProcessWarnings::Key(code, ""))) return;
    if (!process.silent_until.emplace(ProcessWarnings::Key(code, subject), now + absl::Hours(1)).second) return;
  }
  LogFor(component).warn("{} [warning {}]", message, code);
}

}  // namespace penstock
