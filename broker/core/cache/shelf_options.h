#ifndef PENSTOCK_BROKER_CORE_CACHE_SHELF_OPTIONS_H_
#define PENSTOCK_BROKER_CORE_CACHE_SHELF_OPTIONS_H_

#include <cstddef>
#include <cstdint>

namespace penstock::broker {

// The thresholds of shelves and slot copies (README.md). Only tests change them, to reach every path with a small
// backlog.
struct ShelfOptions {
  // Store reads of a block before it is shelved. For a few lagging lanes, rereading is cheaper than a shelf.
  uint32_t reads = 4;
  // Replaces `reads` for blocks that are at most `near_shelves` shelf lengths past the last shelf.
  uint32_t reads_if_near = 2;
  size_t near_shelves = 16;

  // REQUIRES: bytes_min <= bytes_max <= ahead_bytes_max.
  // A shelf exceeds `bytes_min` only while its lanes have less than a page each.
  size_t bytes_min = 4 << 20;
  // For a shelf that a lane waits for. Building it blocks the core.
  size_t bytes_max = 16 << 20;
  // A shelf that is built ahead may never be used, so it exceeds `bytes_max` only up to 1/`ahead_share` of all shelves.
  size_t ahead_bytes_max = 40 << 20;
  size_t ahead_share = 16;
  // Priorities per block from which shelves are built ahead.
  size_t ahead_levels = 4;
  // Shelves to build and prefetch ahead. The leading lane may cross several in one turn.
  size_t ahead_shelves = 4;

  size_t step_bytes = 4 << 20;     // read or written per commit while building ahead
  size_t write_bytes = 256 << 10;  // per write, to stay in the CPU cache
  size_t extent_bytes = 2 << 20;
  size_t piece_bytes_min = 768;  // below this, a page serves many lanes
  size_t piece_bytes_max = 8 << 10;

  // A block gets a slot copy once it has been read this often for a single slot, with this much that was not needed.
  uint32_t reads_to_copy = 2;
  size_t unneeded_bytes_to_copy = 4 << 10;
};

// Rare events since the core started, for the simulation's coverage points.
struct ShelfCounts {
  uint64_t built_ahead = 0;
  uint64_t abandoned = 0;
  uint64_t failed_writes = 0;
  uint64_t slot_copies = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_SHELF_OPTIONS_H_
