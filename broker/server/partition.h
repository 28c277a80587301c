#ifndef PENSTOCK_BROKER_SERVER_PARTITION_H_
#define PENSTOCK_BROKER_SERVER_PARTITION_H_

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "broker/cluster/repair/integrity.h"
#include "broker/engine/door.h"
#include "broker/engine/engine.h"
#include "broker/engine/partition_clock.h"
#include "broker/options/options.h"
#include "broker/server/engine_slot.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/store.h"
#include "common/clock.h"

namespace penstock::broker {

// The data of a partition and the engine that works on them, which comes and goes: after a full disk the store is
// opened anew. Owned by the server. One thread at a time opens, serves and leaves; clock, door and leads: any thread.
class Partition {
 public:
  // `options` and `receiver` outlive it. `on_failure`: see Engine.
  Partition(const BrokerOptions& options, EffectReceiver& receiver, std::function<void(absl::Status)> on_failure);
  ~Partition();

  // Where the data come from; one of these, first.
  // The folder alone: OpenStore follows.
  absl::Status OpenFolder();
  // To look at the data of a stopped broker as they were at its last commit: whatever would change them is refused.
  absl::Status OpenPausedFork();
  // `store` and `clock` outlive it.
  void Use(Store& store, const Clock& clock);

  // ResourceExhausted: the disk is full.
  absl::Status OpenStore();
  // The store may be in use until `user` was called with null and has returned; it is called at once, and when the
  // store is another one.
  void AddStoreUser(std::function<void(Store*)> user);

  // Starts an engine. `log`: a cluster's; null: the store's own. REQUIRES: the store is open.
  absl::Status Lead(std::unique_ptr<CommitLog> log = nullptr);
  // FailedPrecondition if the store was last served with an access file, and this broker has none. Lead checks it too.
  absl::Status CheckAccessControl(const StoreReader& store) const;
  // Commands are refused with `reason` from now on. Null if no engine ran.
  std::shared_ptr<Engine> Refuse(absl::Status reason);
  // Ends the engine of Refuse. `leave` is called when it has stopped, and returns when nobody reads from the engine's
  // store any more.
  void Leave(std::shared_ptr<Engine> engine, const std::function<void()>& leave);
  // Does nothing to a store of the caller's. REQUIRES: no engine runs.
  void CloseStore();
  // For good: the engine, while callers may still be there; then the store and the folder.
  void StopEngine();
  void Close();

  // Its engine runs; otherwise commands are refused.
  bool leads() const { return slot_.Get() != nullptr; }
  // What edges see of it, whoever stands behind.
  EngineSlot& door() { return slot_; }
  const EngineSlot& door() const { return slot_; }
  const PartitionClock& clock() const { return *clock_; }
  // Known once the store has been open. A standalone broker takes that of its data.
  uint8_t number() const { return number_; }
  // Null: it is closed for a while.
  Store* store() const { return store_; }
  // Used in a cluster only. While the store is unusable, store() may be an empty stand-in.
  repair::Integrity& integrity() { return integrity_; }
  // Null: the store is the caller's.
  const DataDir* folder() const { return folder_.get(); }
  // Not OK: it is a paused fork, and changes are refused with this.
  const absl::Status& paused() const { return paused_; }

 private:
  // `has_place`: it has to be the number that the options give.
  absl::Status TakeNumberOf(const StoreReader& store, bool has_place);
  absl::StatusOr<std::unique_ptr<Store>> OpenDatabase();
  // Installs a complete copy first. A replica that is too corrupt to open still joins its cluster, to be repaired.
  absl::StatusOr<std::unique_ptr<Store>> OpenReplica();
  void SetStore(Store* store);
  // A store that is opened with known corruption is not compacted, scrubbed or backed up.
  Store* StoreForUsers() const { return integrity_.health() == StoreHealth::kIntact ? store_ : nullptr; }

  const BrokerOptions& options_;
  EffectReceiver& receiver_;
  const std::function<void(absl::Status)> on_failure_;
  const Clock* machine_clock_ = &SystemClock();
  std::unique_ptr<ManualClock> still_clock_;  // a paused fork's
  std::unique_ptr<PartitionClock> clock_;     // what the broker goes by; made with the first store
  absl::Status paused_;
  uint8_t number_;
  std::unique_ptr<DataDir> folder_;
  std::unique_ptr<Store> own_store_;
  Store* store_ = nullptr;
  repair::Integrity integrity_;
  std::unique_ptr<Store> checked_store_;  // what a cluster's engines read through
  std::vector<std::function<void(Store*)>> store_users_;
  EngineSlot slot_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_PARTITION_H_
