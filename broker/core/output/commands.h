#ifndef PENSTOCK_BROKER_CORE_OUTPUT_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_COMMANDS_H_

// The commands and replies of output streams. output_service.proto describes the fields with the same names.

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::output {

struct Point {
  uint64_t after_sequence = 0;
  uint64_t ordinal = 0;  // 0: no point

  friend auto operator<=>(const Point&, const Point&) = default;
};

struct Write {
  enum class Kind : uint8_t { kItem, kKeep, kRestartStep, kCheckpoint };

  Kind kind = Kind::kItem;
  std::string data = {};  // an item's JSON, without line breaks, or the checkpoint
  std::string step = {};  // of an item, or the step to restart
  Point point = {};
  std::string follow_ups = {};  // of a checkpoint, as in TaskCheckpoint
};

struct Batch {
  TaskId task;
  FencingToken token;
  std::optional<uint64_t> offset = {};
  std::vector<Write> writes = {};
};

// Answered by an EmitReply. A task of another queue counts as a stale lease.
struct EmitCommand {
  Ticket ticket;
  std::string queue;
  std::vector<Batch> batches;
  static bool read_only() { return false; }
};

// The numbers equal penstock.v1.OutputBatchResult.Failure.
enum class Failure : uint8_t { kNone = 0, kStaleLease = 1, kInvalid = 2, kTooLarge = 3 };

struct BatchResult {
  Failure failure = Failure::kNone;
  std::string message = {};
  uint64_t next_offset = 0;
  Point kept = {};
};

struct EmitReply {
  std::vector<BatchResult> results;
  // The items that were appended, and the size of their JSON.
  uint64_t items = 0;
  uint64_t bytes = 0;
};

struct Restart {
  uint32_t attempt = 0;
  uint64_t keep_through = 0;
  std::vector<std::string> steps = {};
};

struct Entry {
  uint64_t position = 0;
  std::string json = {};
  std::string step = {};
  std::optional<Restart> restart = {};  // absent: it is an item
};

// Consecutive entries.
using Entries = std::vector<Entry>;

// Answered by a FollowReply (effects.h). WatchEvents follow, in order: those with `output` have the next entries, and
// one without it has the task's end or an error. Ignore entries after the end; they belong to a redrive.
// Always send an UnwatchCommand when done, even after the end: until then, the stream outlasts its task's retention.
struct FollowCommand {
  Ticket ticket;
  TaskId task;
  static bool read_only() { return true; }
};

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_COMMANDS_H_
