#include "worker/options.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "common/leader_search.h"
#include "common/names.h"
#include "common/status_details.h"
#include "common/utf8.h"

namespace penstock {
namespace {

constexpr size_t kLabelMax = 64;
// The most that a broker can be set to take (limits.tasks_per_worker).
constexpr int kConcurrencyMax = 10'000;

}  // namespace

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
  return absl::OkStatus();
}

}  // namespace penstock
