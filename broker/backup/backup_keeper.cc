#include "broker/backup/backup_keeper.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>
#include <vector>

#include "broker/api/fields.h"
#include "broker/backup/complete_backup.h"
#include "broker/cluster/addresses.h"
#include "broker/core/state/clock_note.h"
#include "broker/storage/applied.h"
#include "broker/storage/disk/log_archive.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "common/clock.h"
#include "common/crypto/digest.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "common/units.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr size_t kJobsMax = 16;
constexpr absl::Duration kFreshnessInterval = absl::Seconds(2);
constexpr absl::Duration kScheduleRetry = absl::Minutes(1);
constexpr char kDefaultFolder[] = "default";

v1::Backup ToProto(const BackupSummary& backup, const std::string& path) {
  v1::Backup out;
  out.set_backup_id(backup.id);
  SetTimestamp(ToMicros(backup.create_time), out.mutable_create_time());
  out.set_bytes(backup.bytes);
  out.set_files(static_cast<int32_t>(backup.files));
  out.set_label(backup.note.label);
  out.set_commit_sequence(backup.note.applied.sequence);
  SetTimestamp(backup.note.wall_time, out.mutable_commit_time());
  out.set_epoch(backup.note.applied.epoch);
  out.set_version(backup.note.version);
  out.set_path(path);
  out.set_name(backup.note.name);
  out.set_corrupt(BackupRepository::IsMarkedCorrupt(path, backup.id));
  return out;
}

// A backup whose metadata cannot be read.
v1::Backup DamagedBackup(uint32_t id, const std::string& path) {
  v1::Backup out;
  out.set_backup_id(id);
  out.set_path(path);
  out.set_corrupt(true);
  return out;
}

absl::StatusOr<v1::ListBackupsResponse> ToProto(const BackupCatalog& catalog, const std::string& path) {
  ASSIGN_OR_RETURN(const std::vector<HistoryFork> forks, ReadForks(path));
  const BackupHistory history(forks);
  v1::ListBackupsResponse list;
  for (const uint32_t id : catalog.damaged) *list.add_backups() = DamagedBackup(id, path);
  for (const BackupSummary& backup : catalog.backups) {
    v1::Backup& listed = *list.add_backups() = ToProto(backup, path);
    listed.set_abandoned(!history.Contains(backup.note.applied) || IsDiscarded(backup, catalog.backups, forks));
  }
  return list;
}

// A digest of the signing key. Unlike the cluster id, that random record stays the same through restores and changes of
// partitions. Empty if it is not stored yet, or is unreadable, which the scrubber reports.
std::string LineageOf(const StoreReader& store, uint8_t partition) {
  const auto record =
      GetRecord<records::SigningKeyRecord>(store, Family::kMeta, Keys(partition).OfApi(ApiRecord::kSigningKey, ""));
  if (!record.ok()) return "";
  return HexSha256("backup lineage " + record->key());
}

absl::Status CheckWritable(const std::string& directory) {
  if (access((directory + "/.").c_str(), W_OK | X_OK) == 0) return absl::OkStatus();
  const int error = errno;
  return BackupFolderError(fmt::format("cannot write to {} (backup.dir)", directory), error);
}

}  // namespace

BackupKeeper::BackupKeeper(const BrokerOptions& options, const DataDir& data, uint8_t partition,
                           std::function<void()> on_corruption, std::function<bool()> is_corrupt)
    : options_(options.backup),
      data_(data),
      partition_(partition),
      in_cluster_(options.cluster.on()),
      partitions_(in_cluster_ ? options.cluster.placement().partitions() : 1),
      broker_(in_cluster_ ? BrokerName(options.cluster) : ""),
      numbers_begin_(options.core.numbers_begin),
      on_corruption_(std::move(on_corruption)),
      is_corrupt_(std::move(is_corrupt)),
      live_{data.path(), in_cluster_, numbers_begin_, {}, {}},
      thread_([this] { Run(); }) {}

void BackupKeeper::Interrupt() {
  MutexLock lock(mu_);
  stopping_ = true;
  if (current_ != nullptr) current_->Stop();
  changed_.SignalAll();
}

void BackupKeeper::Stop() {
  if (!thread_.joinable()) return;
  // The thread may be waiting for another partition's backup.
  for (const Replica& replica : replicas()) replica.keeper->Interrupt();
  thread_.join();
}

bool BackupKeeper::stopping() const {
  MutexLock lock(mu_);
  return stopping_;
}

std::vector<BackupKeeper::Replica> BackupKeeper::replicas() const {
  MutexLock lock(mu_);
  return replicas_;
}

void BackupKeeper::AddReplica(Replica replica) {
  MutexLock lock(mu_);
  replicas_.push_back(std::move(replica));
}

void BackupKeeper::Post(Job job) {
  absl::Status refused;
  {
    MutexLock lock(mu_);
    if (stopping_) {
      refused = absl::UnavailableError("the broker is stopping");
    } else if (jobs_.size() >= kJobsMax) {
      refused = absl::ResourceExhaustedError(
          fmt::format("{} backup requests are already pending; wait for the current backup to finish", kJobsMax));
    } else {
      jobs_.push_back(std::move(job));
      changed_.SignalAll();
      return;
    }
  }
  job(refused);
}

void BackupKeeper::Run() {
  if (in_cluster_) Inspect();
  while (true) {
    if (!in_cluster_) Inspect();  // otherwise, ClusterBackups repeats it
    Job job;
    absl::Status refused;
    {
      MutexLock lock(mu_);
      if (jobs_.empty() && !stopping_) changed_.WaitFor(mu_, kFreshnessInterval);
      if (jobs_.empty() && !stopping_) continue;
      if (jobs_.empty()) return;
      job = std::move(jobs_.front());
      jobs_.pop_front();
      if (stopping_) refused = absl::UnavailableError("the broker is stopping");
    }
    job(refused);
  }
}

BackupOwner BackupKeeper::Identity() {
  MutexLock lock(lineage_mu_);
  if (lineage_source_ != nullptr) {
    lineage_ = LineageOf(*lineage_source_, partition_);
    if (!lineage_.empty()) lineage_source_ = nullptr;
  }
  return {data_.instance(), lineage_};
}

absl::Status BackupKeeper::CheckOwner(const std::string& folder) {
  ASSIGN_OR_RETURN(const std::optional<BackupOwner> owner, BackupRepository::ReadOwner(PathOf(folder)));
  const BackupOwner self = Identity();
  // A new replica cannot tell until it has the cluster's data.
  if (!owner || (in_cluster_ && self.lineage.empty() && !owner->lineage.empty())) return absl::OkStatus();
  return BackupRepository::CheckOwner(PathOf(folder), *owner, self);
}

absl::Status BackupKeeper::CheckFolder() {
  // The first backup makes the folder, in the one above it.
  std::string path = options_.dir;
  if (access(path.c_str(), F_OK) != 0 && errno == ENOENT) {
    path = (std::filesystem::absolute(path) / "").parent_path().parent_path();  // whether a slash is at its end or not
  }
  RETURN_IF_ERROR(CheckWritable(path));
  // Only in a cluster may a broker never try a backup before it has to.
  if (!in_cluster_) return absl::OkStatus();
  ASSIGN_OR_RETURN(const DiskSpace space, GetDiskSpace(path));
  if (space.free == 0 && space.total != 0)
    return BackupFolderError(fmt::format("cannot write to {} (backup.dir)", path), ENOSPC);
  ASSIGN_OR_RETURN(const bool used, FileExists(PathOf(kDefaultFolder)));
  if (used) RETURN_IF_ERROR(CheckWritable(PathOf(kDefaultFolder)));
  return CheckOwner(kDefaultFolder);
}

void BackupKeeper::RecordLineage(const std::string& folder) {
  if (MutexLock lock(mu_); !jobs_.empty()) return;  // the next inspection tries again
  Post([this, folder](const absl::Status& refused) {
    const absl::Status status = refused.ok() ? Open(folder).status() : absl::OkStatus();
    if (!status.ok()) LogFor("backup").warn("cannot record the owner of backups error=\"{}\"", ToStd(status.message()));
  });
}

BackupKeeper::Inspected BackupKeeper::InspectFolder(const std::string& folder) {
  const std::string path = PathOf(folder);
  const std::optional<BackupOwner> owner = BackupRepository::ReadOwner(path).value_or(std::nullopt);
  const BackupOwner self = Identity();
  if (!owner || !owner->Matches(self)) return {};
  if (in_cluster_ && !self.lineage.empty() && owner->lineage != self.lineage && CheckWritable(path).ok())
    RecordLineage(folder);
  Inspected& inspected = inspected_[folder];
  if (std::string version = BackupRepository::CatalogVersion(path); version != inspected.version) {
    const absl::StatusOr<BackupCatalog> catalog = BackupRepository::ReadCatalog(path);
    if (!catalog.ok()) return {};  // a list reports the error
    inspected = {std::move(version), {}, {}};
    for (const uint32_t id : catalog->damaged) inspected.corrupt.push_back({folder, id, 0, broker_});
    for (const BackupSummary& backup : catalog->backups) {
      if (BackupRepository::IsMarkedCorrupt(path, backup.id)) {
        inspected.corrupt.push_back({folder, backup.id, absl::ToUnixSeconds(backup.create_time), broker_});
      } else {
        inspected.intact.push_back(backup);
      }
    }
  }
  return inspected;
}

std::vector<std::string> BackupKeeper::Folders() const {
  std::vector<std::string> folders;
  std::error_code error;
  for (std::filesystem::directory_iterator it(options_.dir, error), end; !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename().string();
    const std::string folder = name.substr(0, name.find('@'));
    if (PathOf(folder).ends_with("/" + name) && FileExists(PathOf(folder) + "/BACKUPS").value_or(false))
      folders.push_back(folder);
  }
  return folders;
}

absl::StatusOr<BackupHistory> BackupKeeper::TrackHistory(const std::string& folder, const Inspected& found) {
  if (found.version.empty()) return BackupHistory();
  RETURN_IF_ERROR(live_.RecordForks(PathOf(folder), found.intact));
  ASSIGN_OR_RETURN(std::vector<HistoryFork> forks, ReadForks(PathOf(folder)));
  return BackupHistory(std::move(forks), live_.commit.epoch);
}

absl::Status BackupKeeper::UpdateFreshness(const BackupHistory& history) {
  if (partition_ != 0) return absl::OkStatus();
  std::map<std::string, backup::Standing> worst;  // of the parts
  for (const Replica& replica : replicas()) {
    BackupKeeper& keeper = *replica.keeper;
    MutexLock lock(keeper.mu_);
    if (!keeper.standings_) return absl::OkStatus();
    for (const auto& [name, standing] : *keeper.standings_) worst[name] = std::max(worst[name], standing);
  }
  // Another installation's backups protect nothing.
  const bool is_own = CheckOwner(kDefaultFolder).ok();
  const auto standing_of = [&, live = live_](const std::string& name) {
    if (!is_own) return backup::Standing::kSuperseded;
    // A backup may be gone while its off-site copy remains.
    return std::max(worst[name], live.StandingOf(backup::CommitInName(name), history));
  };
  backup::Freshness freshness = backup::ReadFreshness(options_.dir, options_.offsite_max_age, standing_of);
  if (!is_own) freshness.offsite = 0;
  absl::Status marked;
  if (freshness.abandoned) {
    // A restored copy that ran with this backup.dir may have marked a backup of this data.
    const bool is_current = !in_cluster_ && standing_of(freshness.newest_name) == backup::Standing::kCurrent;
    marked =
        is_current ? backup::UnmarkAbandoned(options_.dir) : backup::MarkAbandoned(options_.dir, freshness.newest_name);
  }
  MutexLock lock(mu_);
  figures_.freshness = std::move(freshness);
  freshness_known_ = true;
  return marked;
}

void BackupKeeper::SetClusterRotation(ClusterRotation rotation) {
  MutexLock lock(mu_);
  cluster_rotation_ = std::move(rotation);
}

void BackupKeeper::SetEpochStarts(std::vector<HistoryFork> starts) {
  MutexLock inspecting(inspect_mu_);
  live_.epoch_starts = std::move(starts);
}

bool BackupKeeper::HasRecovered(uint64_t earlier_epoch, uint64_t epoch) const {
  return backup::HasRecovered(earlier_epoch, epoch, numbers_begin_);
}

absl::StatusOr<Applied> BackupKeeper::LastCommit() {
  MutexLock lock(lineage_mu_);
  if (commit_source_ == nullptr) return absl::UnavailableError("the broker's store is temporarily closed; retry later");
  return ReadApplied(*commit_source_, partition_);
}

void BackupKeeper::Inspect() {
  MutexLock inspecting(inspect_mu_);
  const absl::Status usable = CheckFolder();
  bool knows_store = false;
  {
    MutexLock lock(lineage_mu_);
    knows_store = store_was_set_;
  }
  live_.commit = LastCommit().value_or(live_.commit);
  BackupSummary newest;
  newest.create_time = absl::InfinitePast();
  std::vector<CorruptBackup> corrupt;
  std::map<std::string, backup::Standing> standings;
  BackupHistory default_history;
  absl::Status tracked;
  for (const std::string& folder : Folders()) {
    const Inspected found = InspectFolder(folder);
    const absl::StatusOr<BackupHistory> read = TrackHistory(folder, found);
    tracked.Update(read.status());
    const BackupHistory history = read.value_or(BackupHistory());
    if (folder == kDefaultFolder) default_history = history;
    for (const BackupSummary& backup : found.intact) {
      const backup::Standing standing = live_.StandingOf(backup.note.applied, history);
      if (folder == kDefaultFolder) standings[backup.note.name] = standing;
      if (standing != backup::Standing::kAbandoned && backup.create_time >= newest.create_time) newest = backup;
    }
    corrupt.insert(corrupt.end(), found.corrupt.begin(), found.corrupt.end());
  }
  if (knows_store) {
    MutexLock lock(mu_);
    standings_ = std::move(standings);
    epoch_ = live_.commit.epoch;
  }
  tracked.Update(UpdateFreshness(default_history));
  if (std::exchange(tracked_, tracked) != tracked && !tracked.ok()) {
    LogFor("backup").error("cannot record the history of backups error=\"{}\"", ToStd(tracked.message()));
  }
  const std::string obstacle = usable.ok() ? "" : fmt::format("cannot create backups: {}", ToStd(usable.message()));
  if (!usable.ok() && obstacle != figures().obstacle) {
    LogFor("backup").error("cannot create backups error=\"{}\"", ToStd(usable.message()));
  }
  MutexLock lock(mu_);
  figures_.obstacle = obstacle;
  figures_.corrupt = std::move(corrupt);
  figures_.epoch = live_.commit.epoch;
  // Converted once, so that the age does not follow later changes of the clock.
  if (std::exchange(newest_time_, newest.create_time) == newest.create_time) return;
  figures_.last_success = ElapsedNow() - std::max(WallNow() - newest.create_time, absl::ZeroDuration());
  figures_.last_bytes = newest.bytes;
}

absl::StatusOr<v1::ListBackupsResponse> BackupKeeper::ReadCatalog(const std::string& folder) {
  RETURN_IF_ERROR(CheckOwner(folder));
  const std::string path = PathOf(folder);
  ASSIGN_OR_RETURN(const BackupCatalog catalog, BackupRepository::ReadCatalog(path));
  return ToProto(catalog, path);
}

absl::StatusOr<std::map<uint32_t, backup::Worth>> BackupKeeper::ReadWorths(const std::string& folder) {
  ASSIGN_OR_RETURN(const BackupCatalog catalog, BackupRepository::ReadCatalog(PathOf(folder)));
  ASSIGN_OR_RETURN(const auto worths, backup::ClassifyParts(FirstPathOf(folder), partition_, catalog.backups));
  std::map<uint32_t, backup::Worth> by_id;
  for (size_t i = 0; i < worths.size(); ++i) by_id[catalog.backups[i].id] = worths[i];
  return by_id;
}

absl::StatusOr<v1::ListBackupsResponse> BackupKeeper::ReadAllCatalogs() {
  v1::ListBackupsResponse all;
  for (const std::string& folder : Folders()) {
    const absl::StatusOr<v1::ListBackupsResponse> list = ReadCatalog(folder);
    list.ok() ? all.MergeFrom(*list) : all.add_problems(std::string(list.status().message()));
  }
  std::stable_sort(
      all.mutable_backups()->pointer_begin(), all.mutable_backups()->pointer_end(),
      [](const v1::Backup* a, const v1::Backup* b) { return a->create_time().seconds() < b->create_time().seconds(); });
  return all;
}

std::string BackupKeeper::FirstPathOf(const std::string& folder) const {
  return fmt::format("{}/{}", options_.dir, folder.empty() ? kDefaultFolder : folder);
}

std::string BackupKeeper::PathOf(const std::string& folder) const {
  return SetOfPartition(FirstPathOf(folder), partition_);
}

absl::StatusOr<std::unique_ptr<BackupRepository>> BackupKeeper::Open(const std::string& folder) {
  if (mkdir(options_.dir.c_str(), 0700) == 0) {
    RETURN_IF_ERROR(SyncFolder(options_.dir + "/.."));
  } else if (const int error = errno; error != EEXIST) {
    return BackupFolderError(fmt::format("cannot create {} (backup.dir)", options_.dir), error);
  }
  return BackupRepository::OpenFor(PathOf(folder), data_.instance(), options_.rate, Identity().lineage);
}

void BackupKeeper::Create(std::string folder, std::string label, uint32_t keep, Progress progress,
                          Done<v1::CreateBackupResponse> done) {
  StartBackup({std::move(folder), std::move(label), keep, std::move(progress), ""}, /*complete=*/partitions_ == 1,
              std::move(done));
}

void BackupKeeper::CreateComplete(std::string folder, std::string label, uint32_t keep, Progress progress,
                                  Done<v1::CreateBackupResponse> done) {
  StartBackup({std::move(folder), std::move(label), keep, std::move(progress), ""}, /*complete=*/true, std::move(done));
}

void BackupKeeper::CreateIfDue(const backup::Freshness& freshness) {
  const bool has_schedule = options_.every != absl::ZeroDuration();
  if (freshness.complete != 0 && WallNow() < absl::FromUnixSeconds(freshness.complete) + options_.every) return;
  const absl::Duration start = ElapsedNow();
  uint64_t epoch = 0;
  uint32_t keep = options_.keep;
  bool is_of_copy = false;
  {
    MutexLock lock(mu_);
    if (!freshness_known_ || figures_.running) return;
    epoch = epoch_;
    const bool is_first = backed_up_epoch_ < epoch;
    // An original and its restored copy must not keep replacing each other's backups, so the copy does it only once.
    is_of_copy = freshness.abandoned && backup::CommitInName(freshness.newest_name).epoch > epoch;
    const bool is_urgent = freshness.complete == 0 && (freshness.abandoned ? is_first || is_of_copy : has_schedule);
    if (is_urgent ? start < next_urgent_ : !has_schedule || start < next_scheduled_) return;
    // The operator may still need the older backups to correct a recovery.
    if (is_urgent && (is_first || is_of_copy)) keep = 0;
    next_scheduled_ = next_urgent_ = absl::InfiniteDuration();
  }
  const absl::Duration retry = has_schedule ? std::min(options_.every, kScheduleRetry) : kScheduleRetry;
  CreateComplete(
      "", has_schedule ? "scheduled" : "after recovery", keep, [](uint64_t, bool) {},
      [this, start, epoch, retry, is_of_copy](const auto& made) {
        MutexLock lock(mu_);
        if (made.ok()) backed_up_epoch_ = std::max(epoch, made->backup().epoch());
        next_scheduled_ = made.ok() ? start + options_.every : ElapsedNow() + retry;
        // The set may still be locked by the copy whose backup this one replaces.
        const bool is_soon = made.ok() || (is_of_copy && absl::IsUnavailable(made.status()));
        next_urgent_ = ElapsedNow() + (is_soon ? kFreshnessInterval : retry);
      });
}

void BackupKeeper::RecordSuccess(const v1::Backup& backup, absl::Duration took) {
  MutexLock lock(mu_);
  ++figures_.succeeded;
  figures_.last_success = ElapsedNow();
  figures_.last_bytes = backup.bytes();
  figures_.last_duration = took;
  figures_.failure.clear();
}

void BackupKeeper::StartBackup(Request request, bool complete, Done<v1::CreateBackupResponse> done) {
  const auto finish = [this, request, done = std::move(done)](const absl::StatusOr<v1::CreateBackupResponse>& made) {
    if (!made.ok() || !in_cluster_ || request.keep == 0) return done(made);
    RotateCluster(request, *made, 0, done);
  };
  Answer<v1::CreateBackupResponse>(finish, [this, request = std::move(request), complete] {
    const absl::Duration start = ElapsedNow();
    {
      MutexLock lock(mu_);
      figures_.running = true;
    }
    absl::StatusOr<v1::CreateBackupResponse> made =
        complete ? backup::CompleteBackup(replicas(), request).Run() : MakeBackup(request);
    const absl::Duration took = ElapsedNow() - start;
    Inspect();
    if (made.ok()) RecordSuccess(made->backup(), took);
    {
      MutexLock lock(mu_);
      figures_.running = false;
      if (!made.ok()) {
        ++figures_.failed;
        figures_.last_failure = ElapsedNow();
        figures_.failure = fmt::format("the last backup failed: {}", ToStd(made.status().message()));
      }
    }
    if (made.ok()) {
      LogFor("backup").info("backup created id={} path={} bytes={} commit={} deleted={} took={}",
                            made->backup().backup_id(), made->backup().path(), made->backup().bytes(),
                            made->backup().commit_sequence(), made->deleted(), penstock::FormatDuration(took));
    } else {
      LogFor("backup").error("backup failed path={} error=\"{}\"", PathOf(request.folder),
                             ToStd(made.status().message()));
    }
    return made;
  });
}

void BackupKeeper::RotateCluster(const Request& request, const v1::CreateBackupResponse& made, int part,
                                 const Done<v1::CreateBackupResponse>& done) {
  if (part == std::max(made.parts_size(), 1)) return done(made);
  BackupKeeper& keeper = *replicas()[static_cast<size_t>(part)].keeper;
  // A backup of a corrupt store must not displace older ones.
  if (keeper.is_corrupt_()) return RotateCluster(request, made, part + 1, done);
  ClusterRotation rotate;
  {
    MutexLock lock(keeper.mu_);
    rotate = keeper.cluster_rotation_;
  }
  const auto proceed = [this, request, made, part, done](const absl::StatusOr<uint64_t>& deleted) {
    if (!deleted.ok()) {
      // The new backup exists, and the next rotation catches up.
      LogFor("backup").warn("cannot rotate the cluster's backups error=\"{}\"", ToStd(deleted.status().message()));
      return done(made);
    }
    v1::CreateBackupResponse counted = made;
    if (part == 0) counted.set_deleted(made.deleted() + *deleted);
    RotateCluster(request, counted, part + 1, done);
  };
  rotate(request, part == 0 ? made.backup() : made.parts(part), proceed);
}

void BackupKeeper::SetStore(Store* store) {
  {
    MutexLock lock(lineage_mu_);
    lineage_source_ = store;
    commit_source_ = store;
    store_was_set_ = true;
  }
  MutexLock lock(mu_);
  store_ = nullptr;
  if (current_ != nullptr) current_->Stop();
  while (copying_) changed_.Wait(mu_);
  store_ = store;
  changed_.SignalAll();  // for an inspection
}

absl::StatusOr<BackupSummary> BackupKeeper::Copy(Store& store, const Request& request, BackupRepository& repository) {
  rocksdb::DB* const db = DatabaseOf(store);
  if (db == nullptr) return absl::FailedPreconditionError("this broker keeps its data in memory");
  BackupNote note;
  note.version = kVersion;
  note.instance = data_.instance();
  note.label = request.label;
  note.name = request.name;
  note.partition = partition_;
  note.partitions = partitions_;
  const std::string key = AppliedKey(partition_);
  ASSIGN_OR_RETURN(const std::string value, store.Get(Family::kMeta, key));
  ASSIGN_OR_RETURN(note.applied, DecodeApplied(key, value));
  ASSIGN_OR_RETURN(const ClockNote clock, ReadClockNote(store, partition_));
  note.wall_time = note.applied.time_micros + clock.offset;
  return repository.Create(*db, note, request.progress);
}

absl::StatusOr<v1::CreateBackupResponse> BackupKeeper::MakeBackup(const Request& request) {
  ASSIGN_OR_RETURN(const auto repository, Open(request.folder));
  v1::CreateBackupResponse made;
  ASSIGN_OR_RETURN(*made.mutable_backup(), CreatePart(request, *repository));
  ASSIGN_OR_RETURN(const uint64_t deleted, Rotate(request, *repository));
  made.set_deleted(deleted);
  return made;
}

absl::StatusOr<v1::Backup> BackupKeeper::CreatePart(const Request& request, BackupRepository& repository) {
  if (is_corrupt_()) return absl::FailedPreconditionError("the store is corrupt; see penstock cluster status");
  Store* store = nullptr;
  {
    MutexLock lock(mu_);
    if (stopping_) return absl::UnavailableError("the broker is stopping");
    if (store_ == nullptr) return absl::UnavailableError("the broker's store is temporarily closed; retry later");
    store = store_;
    copying_ = true;
    current_ = &repository;
  }
  absl::StatusOr<BackupSummary> summary = Copy(*store, request, repository);
  {
    MutexLock lock(mu_);
    current_ = nullptr;
    copying_ = false;
    if (stopping_ && !summary.ok()) summary = absl::UnavailableError("the broker is stopping");
    if (store_ == nullptr && absl::IsCancelled(summary.status())) {
      summary = absl::UnavailableError("the broker closed its store during the backup; retry later");
    }
  }
  changed_.SignalAll();
  if (absl::IsDataLoss(summary.status())) on_corruption_();
  RETURN_IF_ERROR(summary.status());
  v1::Backup part = ToProto(*summary, repository.path());
  part.set_broker(broker_);
  return part;
}

absl::StatusOr<uint64_t> BackupKeeper::Rotate(const Request& request, BackupRepository& repository) {
  // The new backup belongs to the latest history, even if the operator has returned to data from before a restore.
  RETURN_IF_ERROR(DropForksAfter(repository.path(), repository.List().back().note.applied.epoch));
  // The logs up to the backup, then what is not needed any more: so a failure in between leaves too much, not too
  // little.
  if (options_.keep_logs > absl::ZeroDuration()) {
    RETURN_IF_ERROR(Annotate(CopyLogs(data_.db_path(), repository.log_path()).status(),
                             "the backup was created, but its logs were not copied"));
  }
  uint64_t deleted = 0;
  if (request.keep > 0 && !is_corrupt_()) {
    ASSIGN_OR_RETURN(deleted, backup::PruneParts(FirstPathOf(request.folder), partition_, repository, request.keep));
  }
  RETURN_IF_ERROR(backup::PruneLogs(repository));
  return deleted;
}

void BackupKeeper::List(const v1::ListBackupsRequest& request, Done<v1::ListBackupsResponse> done) {
  using Response = v1::ListBackupsResponse;
  if (request.all_folders()) return Answer<Response>(std::move(done), [this] { return ReadAllCatalogs(); });
  Answer<Response>(std::move(done), [this, folder = request.folder()]() -> absl::StatusOr<Response> {
    std::error_code error;
    // A folder that was never used is not made for a list.
    if (!std::filesystem::exists(PathOf(folder), error)) return Response();
    ASSIGN_OR_RETURN(const auto repository, Open(folder));
    return ToProto(BackupCatalog{repository->List(), repository->Damaged()}, repository->path());
  });
}

void BackupKeeper::Verify(const v1::VerifyBackupRequest& request, Done<v1::Backup> done) {
  Answer<v1::Backup>(std::move(done),
                     [this, folder = request.folder(), id = request.backup_id()]() -> absl::StatusOr<v1::Backup> {
                       ASSIGN_OR_RETURN(const auto repository, Open(folder));
                       const absl::Status intact = repository->Verify(id);
                       Inspect();  // the result decides whether the backup counts as fresh
                       RETURN_IF_ERROR(intact);
                       ASSIGN_OR_RETURN(const BackupSummary backup, repository->Get(id));
                       return ToProto(backup, repository->path());
                     });
}

void BackupKeeper::Delete(const v1::DeleteBackupRequest& request, Done<v1::Backup> done) {
  Answer<v1::Backup>(
      std::move(done), [this, folder = request.folder(), id = request.backup_id()]() -> absl::StatusOr<v1::Backup> {
        ASSIGN_OR_RETURN(const auto repository, Open(folder));
        const absl::StatusOr<BackupSummary> found = repository->Get(id);
        if (absl::IsNotFound(found.status())) return found.status();
        v1::Backup deleted = found.ok() ? ToProto(*found, repository->path()) : DamagedBackup(id, repository->path());
        RETURN_IF_ERROR(backup::DeletePart(FirstPathOf(folder), partition_, *repository, id));
        Inspect();
        RETURN_IF_ERROR(backup::PruneLogs(*repository));
        LogFor("backup").info("backup deleted id={} path={}", id, repository->path());
        return deleted;
      });
}

BackupFigures BackupKeeper::figures() const {
  MutexLock lock(mu_);
  BackupFigures figures = figures_;
  figures.running |= copying_;
  return figures;
}

}  // namespace penstock::broker
