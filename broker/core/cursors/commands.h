#ifndef PENSTOCK_BROKER_CORE_CURSORS_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_CURSORS_COMMANDS_H_

// The commands and replies of source cursors. penstock.v1.SourceService describes their fields.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::cursors {

// The comma sorts before every character of a name, so IDs sort by name and then by queue.
inline std::string CursorId(const std::string& name, const std::string& queue) { return name + ',' + queue; }

struct Seek {
  uint64_t version = 0;     // 0: there was no seek
  std::string target = {};  // a serialized v1::SeekTarget
  bool pending = false;
  std::string error = {};
  std::string description = {};
};

struct Cursor {
  std::string queue;
  std::string name;
  uint64_t version = 0;
  std::string value = {};
  std::string description = {};
  Time update_time = 0;  // wall time
  uint64_t task_count = 0;
  Seek seek = {};  // an advance sets only `error`; if that is empty, it applies the pending seek
  std::string value_before_reset = {};
  // Only in an advance: none, or the 16 bytes of each task's uid. Empty for a task without one.
  std::vector<std::string> uids = {};
};

enum class Verb : uint8_t { kGet, kReset, kDelete, kSeek, kCancelSeek };

// The reply is a Page with the cursor, which is empty after kDelete.
struct CursorCommand {
  Ticket ticket;
  Verb verb = Verb::kGet;
  std::string queue;
  std::string name;
  std::string value = {};  // kReset: the value; kSeek: Seek::target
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
  bool sources = false;  // list sources instead of cursors
  static bool read_only() { return true; }
};

// The numbers are those of v1::SourceState. Among several relays, the highest applies.
enum class SourceState : uint8_t { kStarting = 1, kUp, kDown, kBlind, kContested };

inline constexpr int kGapsMax = 10;

struct RelayReport {
  std::string instance;
  SourceState state = SourceState::kStarting;
  std::string message;
};

struct Gap {
  uint64_t number = 0;
  Time time = 0;  // wall time
  std::string message;
};

struct Source {
  std::string queue;
  std::string name;
  std::string kind;
  bool multi_queue = false;
  SourceState state = SourceState::kStarting;
  std::string message = {};
  std::vector<RelayReport> relays = {};
  std::vector<Gap> gaps = {};
};

struct SourceReport {
  std::string kind;
  bool multi_queue = false;
  std::string reporter;  // the principal; empty without access control
  RelayReport relay;
  std::vector<std::string> gaps;
  bool stopping = false;
};

enum class SourceVerb : uint8_t { kReport, kAcknowledge, kDelete };

// The reply has no value.
struct SourceCommand {
  Ticket ticket;
  SourceVerb verb = SourceVerb::kReport;
  std::string queue;
  std::string name;
  uint64_t last_gap = 0;  // kAcknowledge; 0: all
  std::shared_ptr<const SourceReport> report = nullptr;
  static bool read_only() { return false; }
};

struct Page {
  std::vector<Cursor> items;
  bool more = false;
  std::vector<Source> sources = {};
};

}  // namespace penstock::broker::cursors

#endif  // PENSTOCK_BROKER_CORE_CURSORS_COMMANDS_H_
