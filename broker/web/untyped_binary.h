#ifndef PENSTOCK_BROKER_WEB_UNTYPED_BINARY_H_
#define PENSTOCK_BROKER_WEB_UNTYPED_BINARY_H_

#include <optional>
#include <string>

#include "google/protobuf/message.h"

namespace penstock::broker::web {

// Finds a payload or signal that is binary and has no content type. In JSON, it is probably text that happens to be
// valid Base64. Returns its queue, which is empty if the request names only a task or a schedule.
std::optional<std::string> FindUntypedBinary(const google::protobuf::Message& request);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_UNTYPED_BINARY_H_
