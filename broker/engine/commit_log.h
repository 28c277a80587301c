#ifndef PENSTOCK_BROKER_ENGINE_COMMIT_LOG_H_
#define PENSTOCK_BROKER_ENGINE_COMMIT_LOG_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/core/broker_core.h"
#include "broker/model/types.h"
#include "broker/storage/applied.h"

namespace penstock::broker {

// Makes commits safe. Called by the commit thread alone, but for Begin, which comes before that thread.
class CommitLog {
 public:
  struct Written {
    bool committed = false;  // the batch had writes, and they are in the store
    bool synced = false;
    absl::Duration latency = absl::ZeroDuration();
  };

  virtual ~CommitLog() = default;

  // The epoch to recover the core with. `applied`: the store's last commit; `now`: partition time. Once.
  virtual absl::StatusOr<uint64_t> Begin(const Applied& applied, Time now) = 0;

  // Makes the batch as safe as it promises, and readable in the store. OK: its effects may go out. After any error the
  // outcome is unknown, and nothing may be called any more. Aborted: this broker leads its cluster no more.
  virtual absl::Status Commit(const CoreBatch& batch, Written* written) = 0;

  // The core skipped an unreadable record while building the next batch. Called on the core's thread.
  virtual void OnUnreadable(std::string_view /*what*/) {}

  // How long until Rest is due if no batch comes; infinite: it is not.
  virtual absl::Duration UntilRest() const = 0;
  // What is left to do between batches. Errors as Commit.
  virtual absl::Status Rest() = 0;
  // Something that was acknowledged is not safe before Rest.
  virtual bool owes_rest() const = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ENGINE_COMMIT_LOG_H_
