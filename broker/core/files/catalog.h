#ifndef PENSTOCK_BROKER_CORE_FILES_CATALOG_H_
#define PENSTOCK_BROKER_CORE_FILES_CATALOG_H_

#include <algorithm>
#include <cstddef>
#include <deque>
#include <string>
#include <string_view>
#include <utility>

#include "broker/core/files/commands.h"
#include "broker/core/files/records.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::files {

// Stores the content of files, counts their references, and deletes those that have none.
class Catalog {
 public:
  explicit Catalog(CoreContext& context) : context_(context) {}

  // `queue` is that of the command, or null if it does not exist.
  absl::Status Upload(const UploadCommand& command, QueueState* queue);
  absl::Status Abort(const AbortCommand& command);

  // InvalidArgument unless a task can get the file.
  absl::Status Check(const v1::TaskFile& file) const;
  void Retain(const std::string& id);
  // After these two, a file without references is deleted by the next Tick, unless a task gets it before.
  void Release(const std::string& id);
  void Discard(const std::string& id);

  // Also looks for the uploads of deleted queues.
  void Restart() {
    first_expiry_ = 0;
    sweep_key_ = context_.keys.First('e');
  }
  void Tick();
  Time next_due() const { return sweep_key_.empty() ? first_expiry_ : 0; }

 private:
  absl::StatusOr<FileRecord> Read(std::string_view id) const;
  // `before` is null for a new file.
  void Save(std::string_view id, const FileRecord* before, const FileRecord& after);
  // Unless `reason` is OK, later requests for the upload fail with it.
  void EndUpload(std::string_view id, const FileRecord& file, const absl::Status& reason);
  absl::Status MissingUpload(std::string_view id) const;
  absl::Status CheckRoom(QueueState* queue, const UploadCommand& command, uint64_t bytes);
  // Deletes up to `budget` chunks, and the record after the last. Returns whether the file is gone.
  bool DeleteSome(Time expiry, const std::string& id, size_t* budget);
  void SweepDeletedQueues();
  Time now() const { return std::max<Time>(context_.now.wall, 1); }  // an expire_time of 0 means none

  CoreContext& context_;
  Time first_expiry_ = kNever;  // no key of Keys::FileExpiry is earlier
  std::string sweep_key_;       // empty: no sweep is in progress
  // The latest uploads that a limit has ended, so that their concurrent requests get the same error.
  std::deque<std::pair<std::string, absl::Status>> refused_;
};

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_CATALOG_H_
