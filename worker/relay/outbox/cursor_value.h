#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_CURSOR_VALUE_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_CURSOR_VALUE_H_

// The value of an outbox's cursor, in the encodings of common/coding.h:
//
//   value := bytes("outbox/1") bytes(identity) (signed(id) bytes(uid))*

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "worker/relay/outbox/row.h"

namespace penstock::relay::outbox {

// Encodes as many keys as fit in a cursor, and removes the others from `keys`.
std::string EncodeCursorValue(std::string_view identity, std::vector<RowKey>* keys);

// An empty value has no keys. Returns nullopt if the value belongs to another source.
std::optional<std::vector<RowKey>> DecodeCursorValue(std::string_view identity, std::string_view value);

// The description carries the batch number, because relays of earlier releases reject any other value format. Batch 0
// means that there is none.
std::string DescribeCursor(int64_t last_id, uint64_t batch);
uint64_t BatchOf(std::string_view description);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_CURSOR_VALUE_H_
