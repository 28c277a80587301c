#ifndef PENSTOCK_COMMON_BREAKER_UPDATE_H_
#define PENSTOCK_COMMON_BREAKER_UPDATE_H_

// Merges an update into a stored circuit breaker, as UpdateThrottleRequest.update_mask describes it.

#include <string>
#include <tuple>
#include <vector>

#include "absl/status/status.h"
#include "common/status_details.h"
#include "google/protobuf/util/field_mask_util.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::breaker_update {

inline constexpr char kRoot[] = "circuit_breaker";
inline constexpr char kPrefix[] = "circuit_breaker.";

inline absl::Status CheckMask(const google::protobuf::FieldMask& mask) {
  for (const std::string& path : mask.paths()) {
    if (path == kRoot) continue;
    if (path.starts_with(kPrefix) && v1::CircuitBreaker::descriptor()->FindFieldByName(path.substr(sizeof(kRoot))))
      continue;
    return InvalidField(
        "update_mask",
        "unknown path; expected circuit_breaker, one of its fields such as circuit_breaker.window, or a field of rate");
  }
  return absl::OkStatus();
}

// REQUIRES: the mask is valid.
inline v1::CircuitBreaker Merge(const v1::CircuitBreaker& given, const google::protobuf::FieldMask& mask,
                                v1::CircuitBreaker stored) {
  using google::protobuf::util::FieldMaskUtil;
  std::vector<const google::protobuf::FieldDescriptor*> set;
  given.GetReflection()->ListFields(given, &set);
  google::protobuf::FieldMask fields;
  for (const std::string& path : mask.paths()) {
    if (path != kRoot) {
      fields.add_paths(path.substr(sizeof(kRoot)));
      continue;
    }
    for (const google::protobuf::FieldDescriptor* field : set) fields.add_paths(std::string(field->name()));
  }
  FieldMaskUtil::MergeOptions replace;
  replace.set_replace_message_fields(true);
  replace.set_replace_repeated_fields(true);
  FieldMaskUtil::MergeMessageTo(given, fields, replace, &stored);

  google::protobuf::Duration open_for;
  open_for.set_seconds(10);  // the default
  if (stored.has_open_for()) open_for = stored.open_for();
  const google::protobuf::Duration& max = stored.max_open_for();
  if (!stored.has_max_open_for() ||
      std::tuple(open_for.seconds(), open_for.nanos()) <= std::tuple(max.seconds(), max.nanos())) {
    return stored;
  }
  if (!FieldMaskUtil::IsPathInFieldMask("max_open_for", fields)) {
    *stored.mutable_max_open_for() = open_for;
  } else if (stored.has_open_for() && !FieldMaskUtil::IsPathInFieldMask("open_for", fields)) {
    *stored.mutable_open_for() = max;
  }
  return stored;
}

}  // namespace penstock::breaker_update

#endif  // PENSTOCK_COMMON_BREAKER_UPDATE_H_
