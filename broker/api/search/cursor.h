#ifndef PENSTOCK_BROKER_API_SEARCH_CURSOR_H_
#define PENSTOCK_BROKER_API_SEARCH_CURSOR_H_

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/model/types.h"

namespace penstock::broker::search {

// How far the search has come in one partition.
struct Position {
  uint64_t before = UINT64_MAX;  // tasks with smaller ids remain; 0: none
  Time reached = kNever;         // no remaining task was created after this wall time

  bool done() const { return before == 0; }
};

// A page token of SearchTasks. Every partition gets the same token, and advances its own position.
struct Cursor {
  uint64_t filter_hash = 0;
  std::array<Position, 16> partitions = {};

  std::string ToString() const;
  // The empty string is the first page.
  static absl::StatusOr<Cursor> Parse(std::string_view token, uint64_t filter_hash);
};

}  // namespace penstock::broker::search

#endif  // PENSTOCK_BROKER_API_SEARCH_CURSOR_H_
