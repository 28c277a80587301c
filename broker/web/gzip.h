#ifndef PENSTOCK_BROKER_WEB_GZIP_H_
#define PENSTOCK_BROKER_WEB_GZIP_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock::broker {

// Whether a header Accept-Encoding allows gzip.
bool AcceptsGzip(std::string_view accepted);

enum class GzipEffort { kFast, kSmall };
// Empty: zlib has no memory.
std::string Gzip(std::string_view bytes, GzipEffort effort);
// InvalidArgument: it is no gzip. OutOfRange: it holds more than `bytes_max`, and not much more was unpacked.
absl::StatusOr<std::string> Gunzip(std::string_view packed, size_t bytes_max);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_GZIP_H_
