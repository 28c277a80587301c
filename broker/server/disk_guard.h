#ifndef PENSTOCK_BROKER_SERVER_DISK_GUARD_H_
#define PENSTOCK_BROKER_SERVER_DISK_GUARD_H_

#include <cstdint>
#include <memory>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "broker/options/options.h"
#include "broker/storage/disk/ballast.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/reclaimer.h"
#include "broker/storage/store.h"
#include "common/mutex.h"

namespace penstock::broker {

// Sees to it that there is room on the data folder's disk: says when enqueues have to be refused, keeps the reserve,
// and takes back the space of what was deleted from the running store (storage/disk/reclaimer.h), on a thread of its
// own: the engine does not wait for it. Owned by the server, one thread at a time; stopped before the store goes.
class DiskGuard {
 public:
  // `options` outlive it. Starts the thread, which does nothing before SetStore.
  DiskGuard(const std::string& folder, const BrokerOptions& options);
  ~DiskGuard() { Stop(); }

  // The store that is looked after, one on disk; null: none, because it is closed for a while. Returns when nobody uses
  // the one before any more.
  void SetStore(Store* store);
  // Gives up what is under way and joins the thread. Safe twice.
  void Stop();

  // Makes room on a full disk from the reserve. False: there is none.
  bool MakeRoom() { return ballast_.Release(); }

  // Looks at the disk; to be called again and again. Why enqueues have to be refused for want of space, or OK;
  // `health`: the store's.
  absl::Status Judge(const Store::Health& health, DiskSpace* space);

  uint64_t ballast_bytes() const { return ballast_.kept_bytes(); }

 private:
  void TakeBackSpace();
  // About how much of the store's files is dead and will be freed soon.
  uint64_t DeadBytes() const;

  const std::string folder_;
  const BrokerOptions& options_;
  Ballast ballast_;

  mutable Mutex mu_;
  CondVar changed_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  bool working_ ABSL_GUARDED_BY(mu_) = false;
  absl::Duration next_ ABSL_GUARDED_BY(mu_);  // elapsed time of the next look at the files
  DiskState disk_ ABSL_GUARDED_BY(mu_);
  std::shared_ptr<Reclaimer> reclaimer_ ABSL_GUARDED_BY(mu_);  // null: no store
  std::thread thread_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_DISK_GUARD_H_
