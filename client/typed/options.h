#ifndef PENSTOCK_CLIENT_TYPED_OPTIONS_H_
#define PENSTOCK_CLIENT_TYPED_OPTIONS_H_

#include "client/task.h"

namespace penstock {

// Options that replace the defaults of a TaskDefinition in one call; see EnqueueOptions. Zero and an empty string also
// replace a default. Headers, worker labels, named costs and files are merged, and tags apply if there are any.
struct EnqueueOverrides {
  std::optional<std::string> unique_key = {};
  std::optional<absl::Duration> unique_window = {};
  std::optional<bool> unique_while_waiting = {};
  std::optional<UniqueConflict> unique_conflict = {};
  std::optional<std::string> key = {};
  std::optional<std::string> group = {};
  std::optional<uint32_t> cost = {};
  std::optional<int> max_attempts = {};
  std::optional<int> priority = {};
  std::optional<absl::Duration> delay = {};
  std::optional<absl::Time> run_time = {};
  std::optional<absl::Time> expire_time = {};
  std::optional<absl::Duration> start_within = {};
  std::optional<absl::Duration> life_timeout = {};
  std::optional<absl::Duration> run_timeout = {};
  std::optional<absl::Duration> initial_backoff = {};
  std::optional<double> backoff_multiplier = {};
  std::optional<absl::Duration> max_backoff = {};
  std::optional<double> backoff_jitter = {};
  std::optional<BackoffKind> backoff = {};
  std::optional<absl::Duration> result_retention = {};
  std::optional<bool> keep_input = {};
  std::map<std::string, std::string> headers = {};
  std::vector<std::string> tags = {};
  std::map<std::string, std::string> worker_labels = {};
  std::optional<std::string> content_type = {};
  std::optional<CacheOptions> cache = {};
  std::optional<absl::Duration> timeout = {};
  std::map<std::string, uint64_t> named_costs = {};
  std::optional<TaskSignal> signal = {};
  std::map<std::string, FileSource> files = {};
};

namespace internal {

// Empty options. As a default argument, they cost neither a construction nor a merge.
const EnqueueOverrides& NoOverrides();

void OverrideOptions(const EnqueueOverrides& overrides, EnqueueOptions* options);
// An option counts as set if it differs from its initial value.
void OverrideOptions(const EnqueueOptions& overrides, EnqueueOptions* options);

// Throws std::invalid_argument for an option that a definition must not have.
void CheckDefinition(const std::string& type, const EnqueueOptions& options, bool has_request);

}  // namespace internal
}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TYPED_OPTIONS_H_
