#ifndef PENSTOCK_COMMON_SPEC_UPDATE_H_
#define PENSTOCK_COMMON_SPEC_UPDATE_H_

// Applies an update to a TaskSpec, as UpdateTaskRequest.update_mask describes it.

#include <string>
#include <string_view>

#include "google/protobuf/field_mask.pb.h"
#include "google/protobuf/util/field_mask_util.h"
#include "penstock/v1/task.pb.h"

namespace penstock::spec_update {

// The part of a path before its first dot.
inline std::string_view FieldOfPath(std::string_view path) { return path.substr(0, path.find('.')); }

// Whether the paths below this field are map keys.
inline bool IsMap(std::string_view field) {
  return field == "headers" || field == "worker_labels" || field == "named_costs";
}

// Sets the fields that are set in `given`. Stored fields give way where they contradict these.
inline void MergeRetryPolicy(const v1::RetryPolicy& given, v1::RetryPolicy* stored) {
  const auto is_shorter = [](const google::protobuf::Duration& a, const google::protobuf::Duration& b) {
    return a.seconds() != b.seconds() ? a.seconds() < b.seconds() : a.nanos() < b.nanos();
  };
  if (given.multiplier() != 0 && stored->backoff() > v1::BACKOFF_EXPONENTIAL) {
    stored->set_backoff(v1::BACKOFF_EXPONENTIAL);
  }
  if (given.backoff() > v1::BACKOFF_EXPONENTIAL) stored->clear_multiplier();
  if (given.has_initial_backoff()) {
    if (stored->has_max_backoff() && is_shorter(stored->max_backoff(), given.initial_backoff())) {
      *stored->mutable_max_backoff() = given.initial_backoff();
    }
    stored->clear_initial_backoff();
  }
  if (given.has_max_backoff()) {
    if (stored->has_initial_backoff() && is_shorter(given.max_backoff(), stored->initial_backoff())) {
      *stored->mutable_initial_backoff() = given.max_backoff();
    }
    stored->clear_max_backoff();
  }
  stored->MergeFrom(given);
}

// The path of the map merges `given`, or clears the map if that is empty. A path below it sets or removes one entry.
template <class Map>
void UpdateMap(std::string_view path, const Map& given, Map* stored) {
  const size_t dot = path.find('.');
  if (dot == std::string_view::npos) {
    if (given.empty()) stored->clear();
    for (const auto& entry : given) (*stored)[entry.first] = entry.second;
    return;
  }
  const std::string key(path.substr(dot + 1));
  stored->erase(key);
  if (const auto found = given.find(key); found != given.end()) stored->insert(*found);
}

// REQUIRES: the paths are valid.
inline void Apply(const v1::TaskSpec& given, const google::protobuf::FieldMask& mask, v1::TaskSpec* stored) {
  using google::protobuf::util::FieldMaskUtil;
  google::protobuf::FieldMask replaced;
  v1::RetryPolicy policy;
  google::protobuf::FieldMask policy_fields;
  for (const std::string& path : mask.paths()) {
    const std::string_view field = FieldOfPath(path);
    if (field == "headers") {
      UpdateMap(path, given.headers(), stored->mutable_headers());
    } else if (field == "worker_labels") {
      UpdateMap(path, given.worker_labels(), stored->mutable_worker_labels());
    } else if (field == "named_costs") {
      UpdateMap(path, given.named_costs(), stored->mutable_named_costs());
    } else if (path == "retry_policy") {
      policy = given.retry_policy();
      if (policy.ByteSizeLong() == 0) stored->clear_retry_policy();
    } else if (field == "retry_policy") {
      policy_fields.add_paths(path.substr(field.size() + 1));
    } else {
      replaced.add_paths(path);
    }
  }
  FieldMaskUtil::MergeOptions replace;
  replace.set_replace_message_fields(true);
  replace.set_replace_repeated_fields(true);
  FieldMaskUtil::MergeMessageTo(given, replaced, replace, stored);
  if (policy_fields.paths().empty() && policy.ByteSizeLong() == 0) return;
  FieldMaskUtil::MergeMessageTo(v1::RetryPolicy(), policy_fields, replace, stored->mutable_retry_policy());
  FieldMaskUtil::MergeMessageTo(given.retry_policy(), policy_fields, replace, &policy);
  MergeRetryPolicy(policy, stored->mutable_retry_policy());
  if (stored->retry_policy().ByteSizeLong() == 0) stored->clear_retry_policy();
}

}  // namespace penstock::spec_update

#endif  // PENSTOCK_COMMON_SPEC_UPDATE_H_
