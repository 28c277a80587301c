#ifndef PENSTOCK_BROKER_CORE_OUTPUT_READ_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_READ_H_

// Reads streams from the store, on any thread.

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/core/output/commands.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"

namespace penstock::broker::output {

// Returns the first entries in (after, through]: about `max_bytes` of them, and at least one if the range has any.
// `stream` and `through` must come from the core's effects, because the store may show entries that are not committed.
// NotFound: the stream was deleted. DataLoss: the next entry is corrupt.
absl::StatusOr<Entries> ReadEntries(const StoreReader& store, const Keys& keys, TaskId stream, uint64_t after,
                                    uint64_t through, size_t max_bytes);

// The position of the last entry of a task that has a stream.
absl::StatusOr<uint64_t> CountEntries(const StoreReader& store, const Keys& keys, TaskId task);

// What the entries of a stream count in stored bytes, according to its stored head.
int64_t EntryBytesOfHead(std::string_view key, std::string_view value);

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_READ_H_
