#ifndef PENSTOCK_CLIENT_IGNORED_SETTINGS_H_
#define PENSTOCK_CLIENT_IGNORED_SETTINGS_H_

#include <string>

#include "penstock/v1/admin_service.pb.h"

namespace penstock {

// Returns the name of a setting that an older broker has ignored in CreateQueue, or an empty string.
inline std::string IgnoredSetting(const v1::QueueSettings& requested, const v1::QueueSettings& saved) {
  if (requested.dead_letter_queue() != saved.dead_letter_queue()) return "dead_letter_queue";
  if (requested.events().queue() != saved.events().queue()) return "events";
  if (requested.has_late_threshold() && !saved.has_late_threshold()) return "late_threshold";
  if (requested.max_stored_bytes() != 0 && saved.max_stored_bytes() == 0) return "max_stored_bytes";
  if (requested.max_retention().ByteSizeLong() != 0 && !saved.has_max_retention()) return "max_retention";
  return "";
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_IGNORED_SETTINGS_H_
