#ifndef PENSTOCK_BROKER_MODEL_RESERVED_HEADERS_H_
#define PENSTOCK_BROKER_MODEL_RESERVED_HEADERS_H_

#include <algorithm>
#include <array>
#include <string_view>

#include "broker/model/queue_metadata.h"

namespace penstock::broker {

// The task headers that the broker trusts, and that callers therefore cannot set.
inline constexpr std::array<std::string_view, 3> kReservedHeaders = {kDeadLetterSourceHeader, kFormerUniqueKeyHeader,
                                                                     kSenderHeader};

template <class HeaderMap>
bool HasReservedHeader(const HeaderMap& headers) {
  return !headers.empty() && std::any_of(headers.begin(), headers.end(), [](const auto& header) {
    return std::find(kReservedHeaders.begin(), kReservedHeaders.end(), header.first) != kReservedHeaders.end();
  });
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_RESERVED_HEADERS_H_
