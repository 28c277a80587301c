#ifndef PENSTOCK_BROKER_WEB_UNTYPED_BINARY_H_
#define PENSTOCK_BROKER_WEB_UNTYPED_BINARY_H_

#include "absl/status/status.h"
#include "google/protobuf/message.h"

namespace penstock::broker::web {

// Rejects a payload or signal that is binary and has no content type. In JSON, it is probably text that happens to be
// valid Base64.
absl::Status RejectUntypedBinary(const google::protobuf::Message& request);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_UNTYPED_BINARY_H_
