#ifndef PENSTOCK_BROKER_WEB_EMPTY_ERASURE_H_
#define PENSTOCK_BROKER_WEB_EMPTY_ERASURE_H_

#include <string_view>

#include "absl/status/status.h"
#include "google/protobuf/message.h"

namespace penstock::broker::web {

// Rejects a bulk deletion of completed tasks whose only identifiers are empty strings, as from an unset shell variable.
// It would erase the whole queue. Likewise rejects any deletion with an empty queue, which would cover all queues. Only
// the request's JSON tells an empty field from an omitted one.
absl::Status RejectEmptyErasure(std::string_view json, const google::protobuf::Message& request);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_EMPTY_ERASURE_H_
