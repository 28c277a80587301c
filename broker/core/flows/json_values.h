#ifndef PENSTOCK_BROKER_CORE_FLOWS_JSON_VALUES_H_
#define PENSTOCK_BROKER_CORE_FLOWS_JSON_VALUES_H_

// Results as parts of JSON payloads. JSON is copied as text, so numbers keep all their digits.

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock::broker::flows {

inline constexpr std::string_view kJsonType = "application/json";

// Whether `text` is valid JSON and, unless `opening` is 0, starts with that bracket. Ignores a byte order mark.
bool IsJson(std::string_view text, char opening = 0);
// Appends a result: nothing as null, JSON as it is, and other UTF-8 as a string. A result without a text or JSON media
// type is JSON if it parses as such.
absl::Status AppendAsJson(std::string_view data, std::string_view content_type, std::string* out);
// Returns the element of a valid JSON array at `position`, which starts at 0, and advances it. Empty: the end.
std::string_view NextJsonItem(std::string_view array, size_t* position);
// At most 512 bytes of valid UTF-8, with both ends of `text`.
std::string Abbreviate(std::string_view text);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_JSON_VALUES_H_
