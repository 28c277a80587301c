#ifndef PENSTOCK_CLIENT_SPOOL_WRITER_H_
#define PENSTOCK_CLIENT_SPOOL_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <utility>

#include "client/spool/files.h"
#include "common/mutex.h"

namespace penstock::spool {

// Appends requests to a spool. Thread-safe.
class Writer {
 public:
  Writer(Path root, uint64_t max_bytes) : root_(std::move(root)), max_bytes_(max_bytes) {}

  absl::StatusOr<bool> HasPending();
  // The request is durable when this returns OK. Errors are those of files.h, or ResourceExhausted at the size limit.
  absl::Status Append(const v1::EnqueueManyRequest& request);
  // Whether a file of this writer is pending.
  bool HasOwnPending();

 private:
  // Lists the directory, unless the last listing can be reused.
  absl::Status RefreshLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const Path root_;
  const uint64_t max_bytes_;

  Mutex mu_;
  FileName newest_ ABSL_GUARDED_BY(mu_);           // empty if nothing is pending
  std::string last_written_ ABSL_GUARDED_BY(mu_);  // cleared once that file is gone
  uint64_t bytes_ ABSL_GUARDED_BY(mu_) = 0;
  size_t reuses_left_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_WRITER_H_
