#ifndef PENSTOCK_BROKER_CORE_CURSORS_SOURCE_TABLE_H_
#define PENSTOCK_BROKER_CORE_CURSORS_SOURCE_TABLE_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/cursors/commands.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tenancy/shared_limit.h"

namespace penstock::broker::cursors {

// The health of all sources, kept by partition 0. Sources and their gaps are stored, so that a missing relay is noticed
// after a restart. The relays' reports are only in memory, and heartbeats write nothing.
class SourceTable {
 public:
  explicit SourceTable(CoreContext& context) : context_(context) {}

  absl::Status Restore(const StoreReader& store);

  absl::Status Apply(const SourceCommand& command);
  Page List(const ListCommand& command);
  // For StatusReply::sources.
  std::vector<Source> Summarize();

 private:
  struct Heartbeat {
    RelayReport report;
    Time time = 0;
  };
  struct Entry {
    records::SourceRecord record;
    std::vector<Heartbeat> heartbeats;  // oldest first
    bool reported = false;              // since Restore
  };

  absl::Status Report(const SourceCommand& command);
  absl::Status Register(const SourceCommand& command);
  Source View(Entry& entry, bool detailed);
  void Write(const records::SourceRecord& record);
  void Delete(const std::string& id);

  CoreContext& context_;
  std::map<std::string, Entry> entries_;  // by CursorId
  std::optional<Time> grace_end_;         // relays have until then to reconnect after Restore
  tenancy::SharedLimit limit_{context_, context_.options.max_cursors};
};

}  // namespace penstock::broker::cursors

#endif  // PENSTOCK_BROKER_CORE_CURSORS_SOURCE_TABLE_H_
