#ifndef PENSTOCK_BROKER_CORE_UIDS_UID_TABLE_H_
#define PENSTOCK_BROKER_CORE_UIDS_UID_TABLE_H_

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/watchers.h"
#include "broker/core/uids/commands.h"
#include "penstock/internal/v1/uids.pb.h"

namespace penstock::broker::uids {

// The records of a partition's uids, which are only in the store, and the calls that wait for them.
class UidTable {
 public:
  UidTable(CoreContext& context, Lifecycle& lifecycle, Enqueuer& enqueuer, Watchers& watchers)
      : context_(context), lifecycle_(lifecycle), enqueuer_(enqueuer), watchers_(watchers) {}

  // Calls `enqueue`, applies early cancellations and records the tasks. REQUIRES: the cursor has one uid per task.
  using EnqueueFunction = absl::FunctionRef<absl::StatusOr<EnqueueReply>(const EnqueueCommand&)>;
  absl::StatusOr<EnqueueReply> EnqueueRows(const EnqueueCommand& command, EnqueueFunction enqueue);

  void Apply(const FindCommand& command);
  absl::StatusOr<RecordsReply> Apply(const UpdateCommand& command);
  void Unwatch(Ticket ticket);

 private:
  // Empty if there is none.
  absl::StatusOr<records::UidRecord> Read(const std::string& uid) const;
  // Reports an unreadable record and treats it as absent, so that it cannot block an outbox.
  records::UidRecord ReadToReplace(const std::string& uid);
  void Write(const std::string& uid, Span retention, records::UidRecord record);
  void RecordTask(const std::string& uid, const records::UidRecord& before, std::string_view queue, TaskId task);
  absl::Status Change(const records::UpdateUidsRequest::Change& change, records::UidRecord record);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Enqueuer& enqueuer_;
  Watchers& watchers_;
  absl::flat_hash_map<Ticket, std::shared_ptr<const records::UidQuery>> queries_;
  absl::btree_set<std::pair<std::string, Ticket>> awaited_;  // by uid
};

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_CORE_UIDS_UID_TABLE_H_
