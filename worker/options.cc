#include "worker/options.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/leader_search.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"

namespace penstock {
namespace {

constexpr size_t kLabelMax = 64;
// The most that a broker can be set to take (limits.tasks_per_worker).
constexpr int kConcurrencyMax = 10'000;

}  // namespace

absl::StatusOr<bool> internal::ResolveRetiring(const WorkerOptions& options) {
  if (options.retiring || !options.durable_steps) return options.retiring.value_or(false);
  const std::string value = absl::AsciiStrToLower(TrimmedVariable("PENSTOCK_RETIRING"));
  if (value == "1" || value == "true") return true;
  if (value.empty() || value == "0" || value == "false") return false;
  return InvalidField("PENSTOCK_RETIRING", "expected 1, true, 0 or false, got '" + value + "'");
}

absl::Status WorkerOptions::Validate() const {
  if (const absl::Status listed = SplitBrokers(broker).status(); !listed.ok()) {
    return InvalidField("broker", std::string(listed.message()));
  }
  if (name.size() > 256 || !IsUtf8(name)) return InvalidField("name", "must be at most 256 bytes of UTF-8");
  if (queues.empty()) return InvalidField("queues", "must list at least one queue");
  if (queues.size() > 1'000) return InvalidField("queues", "must be at most 1,000");
  for (const std::string& queue : queues) {
    if (const std::string problem = ProblemOfName(queue); !problem.empty()) {
      return InvalidField("queues", "a name " + problem);
    }
  }
  if (labels.size() > 32) return InvalidField("labels", "must be at most 32");
  for (const auto& [key, value] : labels) {
    if (const std::string problem = ProblemOfName(key, kLabelMax); !problem.empty()) {
      return InvalidField("labels", "a key " + problem);
    }
    if (const std::string problem = ProblemOfName(value, kLabelMax); !problem.empty()) {
      return InvalidField("labels", absl::StrCat("the value of ", key, " ", problem));
    }
  }
  if (concurrency < 1 || concurrency > kConcurrencyMax) return InvalidField("concurrency", "must be 1 to 10,000");
  if (prefetch < -1 || prefetch > 64) return InvalidField("prefetch", "must be 0 to 64, or -1");
  if (max_stuck < -1 || max_stuck > kConcurrencyMax) return InvalidField("max_stuck", "must be 0 to 10,000, or -1");
  if (lease < absl::Seconds(2) || lease > absl::Hours(12)) return InvalidField("lease", "must be 2 s to 12 h");
  if (drain_grace < absl::ZeroDuration()) return InvalidField("drain_grace", "must not be negative");
  if (reconnect_min < absl::Milliseconds(1) || reconnect_max < reconnect_min) {
    return InvalidField("reconnect_max", "must be at least reconnect_min, which must be at least 1 ms");
  }
  if (cert_file.empty() != key_file.empty())
    return InvalidField("cert_file", "set both cert_file and key_file, or neither");
  if (version.size() > 256 || !IsUtf8(version)) return InvalidField("version", "must be at most 256 bytes of UTF-8");
  if (durable_steps && (release.size() > 128 || !std::all_of(release.begin(), release.end(), absl::ascii_isgraph))) {
    return InvalidField("release", "must be at most 128 printable ASCII characters, without spaces");
  }
  ASSIGN_OR_RETURN(const bool retires, internal::ResolveRetiring(*this));
  if (retires && !durable_steps) return InvalidField("retiring", "needs durable_steps");
  if (retires && release.empty()) return InvalidField("retiring", "needs a release; set release or PENSTOCK_RELEASE");
  return absl::OkStatus();
}

}  // namespace penstock
