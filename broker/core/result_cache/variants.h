#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_VARIANTS_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_VARIANTS_H_

// A variant is the result for one combination of header values. Its key is a base key, kVariantMark and a hash.

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "penstock/v1/task.pb.h"

namespace penstock::broker::result_cache {

inline constexpr std::string_view kVariantMark = "#vary-";
inline constexpr size_t kKeyHashLength = 32;

using HeaderValues = std::map<std::string, std::string>;

// The task's headers without trace context and Penstock's bookkeeping. Baggage is included: it can name a tenant.
HeaderValues ApplicationHeaders(const v1::TaskSpec& spec);
// The headers that are part of the task's cache key.
HeaderValues KeyHeaders(const v1::TaskSpec& spec);
// Whether the name suggests a new value for each request.
bool IsRequestHeader(const std::string& name);

// Returns `key` itself unless it is that of a variant.
std::string_view BaseKey(std::string_view key);

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_VARIANTS_H_
