#include "broker/api/tasks/header_update.h"

#include <string>
#include <string_view>

#include "broker/model/reserved_headers.h"
#include "common/status_details.h"

namespace penstock::broker {

absl::Status CheckReservedHeaders(const v1::TaskSpec& given, const v1::TaskSpec& stored) {
  for (const std::string_view reserved : kReservedHeaders) {
    const std::string name(reserved);
    if (!given.headers().contains(name)) continue;
    if (stored.headers().contains(name) && stored.headers().at(name) == given.headers().at(name)) continue;
    return InvalidField("spec.headers", "cannot change " + name + ", which only the broker sets; omit it");
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker
