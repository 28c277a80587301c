#ifndef PENSTOCK_BROKER_CORE_CURSORS_CURSOR_TABLE_H_
#define PENSTOCK_BROKER_CORE_CURSORS_CURSOR_TABLE_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/core/cursors/commands.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tenancy/shared_limit.h"

namespace penstock::broker::cursors {

// The source cursors of a partition. Their values are only in the store; the rest is also in memory.
//
// Every change is synced, and replies leave in commit order, so a caller never sees a version that a crash can undo.
class CursorTable {
 public:
  explicit CursorTable(CoreContext& context) : context_(context) {}

  absl::Status Restore(const StoreReader& store);

  // If the stored cursor has `next.version`, calls `enqueue`, and stores `next` if that succeeds.
  // `principal` is null if the caller is not authenticated.
  absl::StatusOr<EnqueueReply> Advance(const Cursor& next, const std::string* principal,
                                       absl::FunctionRef<absl::StatusOr<EnqueueReply>()> enqueue);
  absl::StatusOr<Page> Apply(const CursorCommand& command);
  Page List(const ListCommand& command) const;

 private:
  absl::StatusOr<Page> StartSeek(const CursorCommand& command);
  absl::StatusOr<Page> Read(const CursorCommand& command);
  absl::Status CheckLimit(const std::string& queue);
  // Stores the record with this value and a new version.
  void Write(const std::string& value, records::CursorRecord* record, const std::string& seek_target = "",
             const std::string& value_before_reset = "");
  std::string LastValue(const std::string& id);

  CoreContext& context_;
  std::map<std::string, records::CursorRecord> records_;  // by CursorId; without values and seek targets
  uint64_t writes_ = 0;                                   // in this epoch
  tenancy::SharedLimit limit_{context_, context_.options.max_cursors};
};

}  // namespace penstock::broker::cursors

#endif  // PENSTOCK_BROKER_CORE_CURSORS_CURSOR_TABLE_H_
