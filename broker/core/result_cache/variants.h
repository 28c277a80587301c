#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_VARIANTS_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_VARIANTS_H_

// A variant is the result for one combination of type, group and header values. Its key is a base key, kVariantMark and
// a hash.

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "penstock/v1/task.pb.h"

namespace penstock::broker::result_cache {

inline constexpr std::string_view kVariantMark = "#vary-";
inline constexpr size_t kKeyHashLength = 32;

using HeaderValues = std::map<std::string, std::string>;

// The headers that are part of the task's cache key.
HeaderValues KeyHeaders(const v1::TaskSpec& spec);

// The variant of `key` that only tasks of this type and group use.
std::string ScopedKey(std::string_view key, std::string_view type, std::string_view group);
// Returns `key` itself unless it is that of a variant.
std::string_view BaseKey(std::string_view key);

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_VARIANTS_H_
