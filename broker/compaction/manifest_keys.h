#ifndef PENSTOCK_BROKER_COMPACTION_MANIFEST_KEYS_H_
#define PENSTOCK_BROKER_COMPACTION_MANIFEST_KEYS_H_

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

namespace penstock::broker::compaction {

// RocksDB's MANIFEST has the first and last key of every table file that has existed since the store was opened.
// Returns those that contain a unique key or a cache key. It searches for the edits that add files instead of
// parsing all records, so that the edits of a newer RocksDB cannot hide a key.
std::set<std::string> FindApplicationKeys(std::string_view manifest, uint8_t partition);

}  // namespace penstock::broker::compaction

#endif  // PENSTOCK_BROKER_COMPACTION_MANIFEST_KEYS_H_
