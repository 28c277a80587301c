#ifndef PENSTOCK_CLIENT_SPOOL_HANDOVER_H_
#define PENSTOCK_CLIENT_SPOOL_HANDOVER_H_

// Briefly holds back producers while the last files are delivered. Otherwise a busy spool would never be empty.

#include "client/spool/files.h"

namespace penstock::spool {

// Belongs to one pass.
class Handover {
 public:
  explicit Handover(const Path& root);

  // Also lets the writes in progress finish.
  absl::Status HoldProducers();
  absl::Status End() const { return RemoveFile(marker_); }

 private:
  const Path marker_;
  absl::Duration started_ = -absl::InfiniteDuration();
};

// Returns how long it has waited.
absl::StatusOr<absl::Duration> AwaitHandover(const Path& root, absl::Duration timeout);

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_HANDOVER_H_
