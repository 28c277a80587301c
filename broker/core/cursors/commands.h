#ifndef PENSTOCK_BROKER_CORE_CURSORS_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_CURSORS_COMMANDS_H_

// The commands and replies of source cursors. penstock.v1.SourceService describes their fields.

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::cursors {

// The comma sorts before every character of a name, so IDs sort by name and then by queue.
inline std::string CursorId(const std::string& name, const std::string& queue) { return name + ',' + queue; }

struct Cursor {
  std::string queue;
  std::string name;
  uint64_t version = 0;
  std::string value = {};
  std::string description = {};
  Time update_time = 0;  // wall time
  uint64_t task_count = 0;
};

enum class Verb : uint8_t { kGet, kReset, kDelete };

// The reply is a Page with the cursor, which is empty after kDelete.
struct CursorCommand {
  Ticket ticket;
  Verb verb = Verb::kGet;
  std::string queue;
  std::string name;
  std::string value = {};  // reset
  bool read_only() const { return verb == Verb::kGet; }
};

// The reply is a Page without values.
struct ListCommand {
  Ticket ticket;
  std::string name;   // empty: all
  std::string after;  // a CursorId
  uint32_t limit = 100;
  // A pure function that checks the caller's permission. Null: all queues are visible.
  std::function<bool(std::string_view queue)> visible = nullptr;
  static bool read_only() { return true; }
};

struct Page {
  std::vector<Cursor> items;
  bool more = false;
};

}  // namespace penstock::broker::cursors

#endif  // PENSTOCK_BROKER_CORE_CURSORS_COMMANDS_H_
