#ifndef PENSTOCK_BROKER_COMPACTION_COMPACTOR_H_
#define PENSTOCK_BROKER_COMPACTION_COMPACTOR_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <thread>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/compaction/files.h"
#include "broker/storage/compaction_record.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/scrub.h"
#include "common/mutex.h"

namespace penstock::broker::compaction {

// Removes deleted data from the files of one replica, whenever its store has the record of a finished sweep. It has its
// own thread, and lives as long as the store is open. Thread-safe.
class Compactor {
 public:
  // The functions are called on the compactor's thread.
  struct Setup {
    const DataDir& data;
    uint8_t partition = 0;
    absl::Duration keep_logs;
    std::function<void()> on_change;  // of state()
    std::function<bool()> is_backing_up;
    std::function<void()> on_corruption;
    std::function<uint64_t()> log_base;  // of the replication log; null in a standalone broker
  };
  struct State {
    uint64_t request_id = 0;  // the latest that it has seen
    uint64_t finished_id = 0;
    Time finish_time = 0;
    bool blocked = false;
    std::string detail;
    // What it needs from its owner.
    bool needs_budget = false;   // for the core's sweep
    uint64_t reopen_for_id = 0;  // the compaction that waits for the store to be reopened
    uint64_t erase_log_through = 0;

    friend bool operator==(const State&, const State&) = default;
  };

  Compactor(Setup setup, Store& store);
  ~Compactor();

  State state() const;

 private:
  void Run();
  absl::Status Advance();
  // Rewrites the table files, and waits until the old ones and the old write-ahead logs are gone.
  absl::Status RewriteStore(const records::CompactionRecord& request);
  absl::Status VerifyStore();
  // Returns the number of the first write-ahead log without earlier writes.
  absl::StatusOr<uint64_t> Flush();
  absl::Status AwaitObsoleteTables();
  absl::Status RemoveCopies(bool delete_archived_logs);
  absl::Status ReplaceManifest();
  absl::Status RemoveInfoLogs();
  absl::Status RemoveClusterCopies(bool delete_archived_logs);
  absl::Status RemoveArchivedLogs(bool at_once);

  // Cancelled: the compactor is being destroyed.
  absl::Status Await(const std::string& detail, absl::FunctionRef<absl::StatusOr<bool>()> is_done);
  void Report(std::string detail, bool blocked = false);

  const Setup setup_;
  Store& store_;
  const RocksDbView view_;
  const std::string db_path_;
  std::atomic<bool> stopped_ = false;
  ScrubPace pace_{0};

  // Of the thread.
  ProgressFile progress_;
  State next_;
  // A failed rewrite is expensive to repeat, so it waits unless there is a new request.
  absl::Status rewrite_error_;
  absl::Duration retry_at_;

  mutable Mutex mu_;
  State state_ ABSL_GUARDED_BY(mu_);
  std::thread thread_;
};

}  // namespace penstock::broker::compaction

#endif  // PENSTOCK_BROKER_COMPACTION_COMPACTOR_H_
