#ifndef PENSTOCK_BROKER_API_UIDS_UID_H_
#define PENSTOCK_BROKER_API_UIDS_UID_H_

#include <optional>
#include <string>
#include <string_view>

#include "broker/model/types.h"

namespace penstock::broker::uids {

// Returns the 16 bytes of a UUID in any case, with or without hyphens. Empty: the text is not a UUID.
std::string ParseUid(std::string_view text);

// The wall time at which a UUIDv7 was created. Absent for other versions. REQUIRES: `uid` has 16 bytes.
std::optional<Time> CreateTimeOf(std::string_view uid);

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_API_UIDS_UID_H_
