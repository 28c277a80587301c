#ifndef PENSTOCK_BROKER_OFFLINE_REPORT_TEXT_H_
#define PENSTOCK_BROKER_OFFLINE_REPORT_TEXT_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "broker/model/types.h"
#include "broker/storage/disk/storage_check.h"
#include "nlohmann/json.hpp"

namespace penstock::broker {

using Json = nlohmann::ordered_json;

// What the text lists of each kind of damage; JSON has all.
inline constexpr size_t kListedMax = 20;

// RFC 3339, UTC, with fractions if there are any.
inline std::string FormatMicros(Time micros) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", ToTime(micros), absl::UTCTimeZone());
}

inline std::string TextOfTask(TaskId task) { return task.empty() ? "" : task.ToString(); }

inline Json ToJson(const std::vector<StorageDamage>& damages) {
  Json list = Json::array();
  for (const auto& [file, family, key, task, what] : damages) {
    list.push_back({{"file", file}, {"family", family}, {"key", key}, {"task_id", TextOfTask(task)}, {"what", what}});
  }
  return list;
}

// Names or values that are not UTF-8 are shown all the same.
inline std::string Dump(const Json& json, int indent) {
  return json.dump(indent, ' ', false, Json::error_handler_t::replace) + "\n";
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_OFFLINE_REPORT_TEXT_H_
