#include "client/typed/options.h"

#include <stdexcept>
#include <tuple>
#include <utility>

namespace penstock::internal {
namespace {

// The binding stops compiling when EnqueueOptions gains a field, so none can be forgotten.
template <class Options>
auto TieOptions(Options& options) {
  auto& [unique_key, unique_window, unique_while_waiting, unique_conflict, key, group, cost, max_attempts, priority,
         delay, run_time, expire_time, start_within, life_timeout, run_timeout, initial_backoff, backoff_multiplier,
         max_backoff, backoff_jitter, backoff, result_retention, keep_input, headers, tags, worker_labels, content_type,
         cache, timeout, named_costs, signal, files] = options;
  return std::tie(unique_key, unique_window, unique_while_waiting, unique_conflict, key, group, cost, max_attempts,
                  priority, delay, run_time, expire_time, start_within, life_timeout, run_timeout, initial_backoff,
                  backoff_multiplier, max_backoff, backoff_jitter, backoff, result_retention, keep_input, headers, tags,
                  worker_labels, content_type, cache, timeout, named_costs, signal, files);
}

template <class T, class Option>
void OverrideOption(const T& value, const T& unset, Option& option) {
  if (value != unset) option = value;
}

template <class T, class Option>
void OverrideOption(const std::optional<T>& value, const std::optional<T>&, Option& option) {
  if (value) option = *value;
}

template <class T>
void OverrideOption(const std::map<std::string, T>& entries, const std::map<std::string, T>&,
                    std::map<std::string, T>& option) {
  for (const auto& [key, value] : entries) option[key] = value;
}

template <class Overrides>
void ApplyOverrides(const Overrides& overrides, EnqueueOptions* options) {
  const Overrides unset;
  // These pairs exclude each other.
  if (overrides.run_time) options->delay = absl::ZeroDuration();
  if (overrides.delay != unset.delay) options->run_time.reset();
  if (overrides.expire_time) options->start_within = absl::ZeroDuration();
  if (overrides.start_within != unset.start_within) options->expire_time.reset();

  const auto values = TieOptions(overrides);
  const auto initial = TieOptions(unset);
  const auto targets = TieOptions(*options);
  [&]<size_t... kIndex>(std::index_sequence<kIndex...>) {
    (OverrideOption(std::get<kIndex>(values), std::get<kIndex>(initial), std::get<kIndex>(targets)), ...);
  }
  (std::make_index_sequence<std::tuple_size_v<decltype(values)>>());
}

}  // namespace

const EnqueueOverrides& NoOverrides() {
  static const auto* const kOverrides = new EnqueueOverrides();
  return *kOverrides;
}

void OverrideOptions(const EnqueueOverrides& overrides, EnqueueOptions* options) {
  if (&overrides != &NoOverrides()) ApplyOverrides(overrides, options);
}

void OverrideOptions(const EnqueueOptions& overrides, EnqueueOptions* options) { ApplyOverrides(overrides, options); }

void CheckDefinition(const std::string& type, const EnqueueOptions& options, bool has_request) {
  if (options.timeout != absl::ZeroDuration()) {
    throw std::invalid_argument("the definition of " + type +
                                " sets timeout, which limits only a call; set run_timeout to limit its attempts");
  }
  if (!options.files.empty()) {
    throw std::invalid_argument("the definition of " + type +
                                " sets files, which belong to one task; set them per call");
  }
  if (has_request && options.cache && !options.cache->key.empty()) {
    throw std::invalid_argument("the definition of " + type +
                                " sets cache.key, so different requests would share one result; omit the key, or set "
                                "it per call");
  }
}

}  // namespace penstock::internal
