#ifndef PENSTOCK_BROKER_SERVER_BACKUP_KEEPER_H_
#define PENSTOCK_BROKER_SERVER_BACKUP_KEEPER_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <thread>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/api/admin/backup_door.h"
#include "broker/options/options.h"
#include "broker/storage/disk/backup_repository.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/store.h"
#include "common/mutex.h"

namespace penstock::broker {

// For metrics and the status.
struct BackupFigures {
  absl::Duration last_success = -absl::InfiniteDuration();  // by ElapsedNow; infinite: there was none
  uint64_t last_bytes = 0;
  absl::Duration last_duration;
  uint64_t succeeded = 0;  // since the broker started
  uint64_t failed = 0;
  // What is wrong with backups, as a sentence: the last one failed, or none can be made. Empty: nothing that is known.
  std::string problem;
  bool running = false;
};

// Makes backups of the running store, one after the other, on a thread of its own: neither the engine nor the edge
// waits for it. Owned by the server; stopped before the store goes.
class BackupKeeper final : public BackupDoor {
 public:
  // Starts the thread. No backup is made before SetStore. `data` outlives it.
  BackupKeeper(BrokerOptions::Backup options, const DataDir& data, uint8_t partition = 0);
  ~BackupKeeper() override { Stop(); }

  void Create(std::string folder, std::string label, uint32_t keep, Progress progress,
              Done<v1::CreateBackupResponse> done) override;
  void List(std::string folder, Done<v1::ListBackupsResponse> done) override;
  void Verify(std::string folder, uint32_t id, Done<v1::Backup> done) override;
  void Delete(std::string folder, uint32_t id, Done<v1::Backup> done) override;

  BackupFigures figures() const;

  // The store that is copied, RocksDB's; null: none, because it is closed for a while. Returns when nobody uses the one
  // before any more: a backup of it that is under way is given up.
  void SetStore(Store* store);

  // Gives up what is under way, refuses what waits, joins the thread. Safe twice.
  void Stop();

 private:
  // What is to be done once `refused` is OK; otherwise it answers so.
  using Job = std::function<void(const absl::Status& refused)>;

  void Post(Job job);
  // Tells `done` what comes of `work`.
  template <class Value>
  void Answer(Done<Value> done, std::function<absl::StatusOr<Value>()> work) {
    Post([done = std::move(done), work = std::move(work)](const absl::Status& refused) {
      done(refused.ok() ? work() : absl::StatusOr<Value>(refused));
    });
  }
  void Run();
  // When the newest backup of all folders was made.
  void LookBack();
  // Whether backups can be written at all, so that this is known before the first one fails some night.
  void CheckFolder();
  // Copies the store's data. REQUIRES: copying_, which is over afterwards.
  absl::StatusOr<BackupSummary> Copy(Store& store, const std::string& label, BackupRepository& repository,
                                     const Progress& progress);
  absl::StatusOr<v1::CreateBackupResponse> MakeBackup(const std::string& folder, const std::string& label,
                                                      uint32_t keep, const Progress& progress);
  absl::Status KeepLogs(BackupRepository& repository);
  absl::StatusOr<std::unique_ptr<BackupRepository>> Open(const std::string& folder) const;
  std::string PathOf(const std::string& folder) const;

  const BrokerOptions::Backup options_;
  const DataDir& data_;
  const uint8_t partition_;

  mutable Mutex mu_;
  CondVar changed_;
  std::deque<Job> jobs_ ABSL_GUARDED_BY(mu_);
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  Store* store_ ABSL_GUARDED_BY(mu_) = nullptr;
  bool copying_ ABSL_GUARDED_BY(mu_) = false;                 // the thread uses the store
  BackupRepository* current_ ABSL_GUARDED_BY(mu_) = nullptr;  // in which a backup is being made
  BackupFigures figures_ ABSL_GUARDED_BY(mu_);
  bool no_folder_ ABSL_GUARDED_BY(mu_) = false;  // what figures_.problem says
  std::thread thread_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_BACKUP_KEEPER_H_
