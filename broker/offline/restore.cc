#include "broker/offline/restore.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <utility>

#include "absl/strings/numbers.h"
#include "broker/core/cursors/gaps.h"
#include "broker/core/result_cache/restore.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/state/clock_note.h"
#include "broker/core/state/epochs.h"
#include "broker/offline/pause_work.h"
#include "broker/offline/report_text.h"
#include "broker/offline/restore_plan.h"
#include "broker/storage/disk/backup_history.h"
#include "broker/storage/disk/backup_repository.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/log_archive.h"
#include "broker/storage/disk/restore_mark.h"
#include "broker/storage/disk/retained_logs.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/storage_files.h"
#include "common/clock.h"
#include "common/status.h"
#include "common/units.h"
#include "common/written_values.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

bool IsBeyond(const Applied& applied, Time wall_time, const RestoreUntil& until) {
  return (until.sequence && applied.sequence > *until.sequence) || (until.time && wall_time > *until.time);
}

// Newest first: those that may serve as the base.
absl::StatusOr<std::vector<BackupSummary>> Candidates(const BackupRepository& repository,
                                                      const RestoreRequest& request) {
  std::vector<BackupSummary> backups;
  if (request.backup) {
    ASSIGN_OR_RETURN(BackupSummary backup, repository.Get(*request.backup));
    backups.push_back(std::move(backup));
    return backups;
  }
  backups = repository.List();
  std::reverse(backups.begin(), backups.end());
  // RocksDB passes over them in silence: the newest that it knows would be older than the newest that there is.
  for (const uint32_t damaged : repository.Damaged()) {
    if (request.until || (!backups.empty() && damaged < backups.front().id)) continue;
    return absl::DataLossError(fmt::format("{}; the newest readable one is {}: restore it with --backup",
                                           std::string(repository.Get(damaged).status().message()),
                                           backups.empty() ? "none" : fmt::format("backup {}", backups.front().id)));
  }
  if (backups.empty()) return absl::NotFoundError(fmt::format("{} has no backups", repository.path()));
  if (request.until) {
    std::erase_if(backups, [&](const BackupSummary& backup) {
      return IsBeyond(backup.note.applied, backup.note.wall_time, *request.until);
    });
  }
  if (backups.empty()) {
    return absl::NotFoundError(fmt::format(
        "all backups in {} are newer than the recovery target; an older backup is needed, with logs up to the target",
        repository.path()));
  }
  return backups;
}

// Restores from read-only storage or separate copies do not know of each other, so a later one skips more epochs.
// The square root separates quick repetitions without using up the epochs for an old backup.
uint64_t EpochsForAge(absl::Duration age) {
  constexpr double kScale = 32;
  constexpr absl::Duration kAgeMax = absl::Hours(30 * 24);
  return static_cast<uint64_t>(kScale *
                               std::sqrt(absl::ToDoubleSeconds(std::clamp(age, absl::ZeroDuration(), kAgeMax))));
}

class Restore {
 public:
  // `by_id`: the operator chose the backup, not the plan.
  Restore(const RestoreRequest& request, bool by_id, const CoreOptions& options, BackupRepository& repository,
          DataDir& folder)
      : request_(request), by_id_(by_id), options_(options), repository_(repository), folder_(folder) {}

  absl::StatusOr<RestoredPartition> Run() {
    ASSIGN_OR_RETURN(std::vector<BackupSummary> candidates, Candidates(repository_, request_));
    RETURN_IF_ERROR(ChooseHistory(&candidates));
    for (size_t i = 0; i < candidates.size(); ++i) {
      const absl::StatusOr<bool> fits = RestoreBase(candidates[i]);
      if (!fits.ok()) return fits.status();
      if (*fits) break;
      // It was made over a while, and reached beyond the moment that is asked for.
      store_.reset();
      std::filesystem::remove_all(folder_.db_path());
      if (i + 1 == candidates.size()) {
        return absl::NotFoundError(
            "the oldest backup before the recovery target contains later commits; an older backup is needed");
      }
    }
    if (request_.until) RETURN_IF_ERROR(Replay());
    RETURN_IF_ERROR(RaiseEpoch());
    if (request_.new_installation) RETURN_IF_ERROR(PauseQueuesAndSchedules(Keys(options_.partition), *store_));
    RETURN_IF_ERROR(WriteRestoreMark(folder_.path(), {options_.partition, report_.applied}));
    store_.reset();
    ASSIGN_OR_RETURN(report_.verified, VerifyFolder(folder_, options_));
    RETURN_IF_ERROR(RecordFork());
    report_.data_dir = folder_.path();
    return report_;
  }

 private:
  bool HasTarget() const { return request_.until && (request_.until->sequence || request_.until->time); }

  // Decides which history is restored, and removes the candidates of other histories. It is the latest one, unless the
  // operator names a backup or a time of another, or a target in its logs.
  absl::Status ChooseHistory(std::vector<BackupSummary>* candidates) {
    ASSIGN_OR_RETURN(std::vector<HistoryFork> forks, ReadForks(repository_.path()));
    Applied logged;
    if (!request_.logs.empty()) {
      ASSIGN_OR_RETURN(logged, LastLoggedCommit(request_.logs));
      ASSIGN_OR_RETURN(const std::vector<HistoryFork> own, ReadForks(request_.logs + "/.."));
      forks.append_range(own);
    }
    if (logged.sequence == 0) logged = LastStoredCommit();
    history_ = latest_history_ = BackupHistory(forks);
    const BackupSummary& first = candidates->front();
    if (!history_.Contains(logged)) {
      history_ = BackupHistory(forks, logged.epoch);
      if (!by_id_ && !HasTarget()) return RejectAbandonedLogs();
    } else if (request_.logs.empty() && request_.until && request_.until->time) {
      history_ = BackupHistory();  // whichever was live at that time
    }
    if (by_id_) {
      if (!history_.Contains(first.note.applied)) history_ = BackupHistory(forks, first.note.applied.epoch);
      return absl::OkStatus();
    }
    const std::vector<BackupSummary> set = repository_.List();
    if (request_.logs.empty() && !HasTarget()) return RejectAbandoned(first, IsDiscarded(first, set, forks));
    std::erase_if(*candidates, [&](const BackupSummary& backup) {
      return !history_.Contains(backup.note.applied) || IsDiscarded(backup, set, forks);
    });
    if (!candidates->empty()) return absl::OkStatus();
    return absl::NotFoundError(fmt::format(
        "the suitable backups in {} have commits that a recovery rolled back; use another backup set, or add --backup "
        "ID to restore one of them",
        repository_.path()));
  }

  absl::Status RejectAbandonedLogs() const {
    std::string id = "ID";
    for (const BackupSummary& backup : repository_.List()) {
      if (history_.Contains(backup.note.applied)) id = std::to_string(backup.id);
    }
    return absl::FailedPreconditionError(fmt::format(
        "--logs names a data directory that a later recovery has rolled back to commit {0}. To restore all commits of "
        "this directory, for example because that recovery was only a test, add --backup {1}. Otherwise, pass the logs "
        "of the recovered directory, or repeat that recovery with --until {0}",
        latest_history_.recovered_sequence(), id));
  }

  absl::Status RejectAbandoned(const BackupSummary& backup, bool is_discarded) const {
    if (history_.Contains(backup.note.applied)) {
      const bool is_marked = !backup.note.name.empty() && backup.note.name == ReadAbandonedMark(repository_.path());
      if (!is_discarded && !is_marked) return absl::OkStatus();
      return absl::FailedPreconditionError(fmt::format(
          "backup {} has commits that its broker has abandoned, and {} has no later complete backup; choose "
          "one with --backup ID",
          backup.id, repository_.path()));
    }
    return absl::FailedPreconditionError(fmt::format(
        "backup {0} has commits that a later recovery rolled back, and {1} has no complete backup from after it. Use "
        "a newer backup of another broker, or repeat that recovery with --until {2}. To restore the rolled-back "
        "state, for example because that recovery was only a test, add --backup {0}",
        backup.id, repository_.path(), history_.recovered_sequence()));
  }

  // The backup set learns of the fork only once a broker runs on the directory, because the restore may be a test.
  absl::Status RecordFork() const {
    if (request_.new_installation) return absl::OkStatus();
    return WriteFork(folder_.path(), {report_.epoch, report_.applied.epoch, report_.applied.sequence});
  }

  // False: it is beyond the moment.
  absl::StatusOr<bool> RestoreBase(const BackupSummary& backup) {
    report_.backup = backup.id;
    backup_epoch_ = backup.note.applied.epoch;
    RETURN_IF_ERROR(repository_.Restore(backup.id, folder_.db_path()));
    RocksDbStoreOptions store_options;
    store_options.path = folder_.db_path();
    store_options.keep_logs_seconds = request_.keep_logs_seconds;
    ASSIGN_OR_RETURN(store_, OpenRocksDbStore(store_options, nullptr));
    ASSIGN_OR_RETURN(const std::optional<uint8_t> partition, PartitionOf(*store_));
    options_.partition = partition.value_or(options_.partition);
    ASSIGN_OR_RETURN(report_.applied, ReadApplied(*store_, options_.partition));
    if (report_.applied.sequence < backup.note.applied.sequence) {
      return absl::DataLossError(fmt::format(
          "backup {} is incomplete: it should contain commit {}, but ends with commit {}. Choose another with --backup",
          backup.id, backup.note.applied.sequence, report_.applied.sequence));
    }
    RETURN_IF_ERROR(ReadClock());
    return !request_.until || !IsBeyond(report_.applied, report_.wall_time, *request_.until);
  }

  // Follows the commits that were replayed.
  absl::Status ReadClock() {
    ASSIGN_OR_RETURN(const ClockNote clock, ReadClockNote(*store_, options_.partition));
    wall_offset_ = clock.offset;
    report_.wall_time = report_.applied.time_micros + wall_offset_;
    return absl::OkStatus();
  }
  std::string TimeOf(const Applied& applied) const { return FormatMicros(applied.time_micros + wall_offset_); }

  absl::Status Replay() {
    ReplayLimit limit;
    limit.sequence = request_.until->sequence;
    limit.time = request_.until->time;
    limit.history = history_;
    limit.wall_offset = [this] {
      (void)ReadClock();  // it could be read before, and stays as it was
      return wall_offset_;
    };
    // Commits of a broker that was restored from here are another story, though they follow as well.
    for (const uint64_t epoch : repository_.RestoreEpochs()) {
      if (epoch > backup_epoch_) limit.epoch_end = std::min(limit.epoch_end, epoch);
    }
    std::vector<std::string> folders;
    if (!request_.logs.empty()) folders = {request_.logs + "/archive", request_.logs, RetainedLogsPath(request_.logs)};
    folders.push_back(repository_.log_path());
    ASSIGN_OR_RETURN(ReplayResult result, ReplayLogs(folders, report_.applied, limit, *store_));
    report_.replayed = result.commits;
    report_.applied = result.applied;
    RETURN_IF_ERROR(ReadClock());
    if (result.limit_reached) return absl::OkStatus();
    if (result.logged.sequence == 0) {
      // A store that was just copied from another broker has commits, but no log of them.
      const Applied stored = LastStoredCommit();
      result.logged = stored.sequence != 0 ? stored : result.retained;
      if (result.after_gap == 0 && stored.sequence > result.applied.sequence) result.after_gap = stored.sequence + 1;
    }
    const bool latest = !limit.sequence && !limit.time;
    if (latest && (request_.logs.empty() ? result.after_gap == 0 : result.logged_reached())) return absl::OkStatus();
    return ExplainShortReplay(result, latest);
  }

  // Of the store that --logs names. It is often corrupt, and then only its logs count.
  Applied LastStoredCommit() const {
    if (request_.logs.empty()) return {};
    const auto store = OpenReadOnlyStore(request_.logs, /*damaged_too=*/true);
    return store.ok() ? ReadApplied(**store, options_.partition).value_or(Applied()) : Applied();
  }

  absl::Status ExplainShortReplay(const ReplayResult& result, bool latest) const {
    if (!latest_history_.Contains(result.applied) && request_.logs.empty() && !by_id_) {
      return absl::FailedPreconditionError(fmt::format(
          "the logs reach only commit {} at {}, which a later recovery has rolled back. Add --logs with the logs of "
          "the recovered directory, or repeat that recovery: --until {}",
          result.applied.sequence, TimeOf(result.applied), latest_history_.recovered_sequence()));
    }
    const std::string gap = result.after_gap == 0 ? ""
                                                  : fmt::format(
                                                        "The logs have a gap from commit {} to {}. In a cluster, "
                                                        "another broker's logs (--logs) may cover it. ",
                                                        result.applied.sequence + 1, result.after_gap - 1);
    const std::string_view point =
        latest_history_.Contains(result.applied) ? "that point" : "that point, which a later recovery has rolled back";
    if (latest && !request_.logs.empty()) {
      return absl::FailedPreconditionError(fmt::format(
          "the logs of the lost data directory end with commit {} at {}, but replay from backup {} reaches "
          "only commit {} at {}: a log in between is missing or corrupt (storage compact --delete-archived-logs "
          "deletes them), or an older backup is needed (--backup). {}To restore up to {}: --until {}",
          result.logged.sequence, TimeOf(result.logged), report_.backup, result.applied.sequence,
          TimeOf(result.applied), gap, point, result.applied.sequence));
    }
    return absl::FailedPreconditionError(
        fmt::format("the logs reach only commit {} at {}, which may not be the last commit before the recovery target. "
                    "{}To restore up to {}: --until {}",
                    result.applied.sequence, TimeOf(result.applied), gap, point, result.applied.sequence));
  }

  // Ids and tokens that the original gave out after the backup are not given out again: epochs.h.
  absl::Status RaiseEpoch() {
    uint64_t seen = std::max(report_.applied.epoch, backup_epoch_);
    for (const uint64_t epoch : repository_.RestoreEpochs()) seen = std::max(seen, epoch);
    for (const BackupSummary& backup : repository_.List()) seen = std::max(seen, backup.note.applied.epoch);
    report_.epoch = EpochOfRestore(ToMicros(WallNow()), options_.numbers_begin, seen);
    report_.recorded = repository_.writable();
    if (!report_.recorded || repository_.RestoreEpochs().empty()) {
      report_.epoch += EpochsForAge(WallNow() - repository_.List().back().create_time);
    }
    if (report_.recorded) RETURN_IF_ERROR(repository_.NoteRestore(report_.backup, report_.epoch, folder_.path()));
    Applied applied = report_.applied;
    applied.epoch = report_.epoch;
    const std::string key = AppliedKey(options_.partition);
    CommitBatch batch;
    batch.Put(Family::kMeta, key, EncodeApplied(key, applied));
    RETURN_IF_ERROR(AddSourceGaps(&batch));
    if (MayHaveLostCommits()) {
      RETURN_IF_ERROR(result_cache::InvalidateRestored(*store_, Keys(options_.partition), &batch));
    }
    if (request_.new_installation) {
      // The owner ids of sources derive from this key.
      batch.Delete(Family::kMeta, Keys(options_.partition).OfApi(ApiRecord::kSigningKey, ""));
    }
    return store_->Commit(batch, /*sync=*/true);
  }

  bool MayHaveLostCommits() const {
    const bool latest = request_.until && !request_.until->sequence && !request_.until->time;
    return !latest || request_.logs.empty();
  }

  // A RabbitMQ source has no cursor, so its relay cannot notice a restore.
  absl::Status AddSourceGaps(CommitBatch* batch) {
    if (!MayHaveLostCommits()) return absl::OkStatus();
    const std::string message =
        fmt::format("the broker was restored, so messages relayed after {} are lost", FormatMicros(report_.wall_time));
    const auto add = [&](std::string_view key, std::string_view value) -> absl::Status {
      report_.has_sources = true;
      absl::StatusOr<records::SourceRecord> record = OpenRecord<records::SourceRecord>(key, value);
      if (!record.ok() || record->kind() != "amqp") return absl::OkStatus();  // VerifyFolder reports corruption
      cursors::AddGap(message, report_.wall_time, &*record);
      batch->Put(Family::kIndex, key, SealRecord(key, *record));
      return absl::OkStatus();
    };
    const Keys keys(options_.partition);
    return ScanEach(*store_, Family::kIndex, keys.First('H'), keys.Past('H'), add);
  }

  const RestoreRequest& request_;
  const bool by_id_;
  CoreOptions options_;
  BackupRepository& repository_;
  DataDir& folder_;
  std::unique_ptr<Store> store_;
  BackupHistory latest_history_;
  BackupHistory history_;  // that is restored
  uint64_t backup_epoch_ = 0;
  Span wall_offset_ = 0;
  RestoredPartition report_;
};

// `finish` runs before a broker can use the directory, and its failure removes the directory.
absl::StatusOr<RestoredPartition> RestorePartition(const RestoreRequest& request, bool by_id,
                                                   const CoreOptions& options,
                                                   absl::FunctionRef<absl::Status()> finish) {
  ASSIGN_OR_RETURN(const auto repository, BackupRepository::OpenExisting(request.repository));
  const std::vector<BackupSummary> backups = repository->List();
  const std::string instance = backups.empty() || request.new_installation ? "" : backups.back().note.instance;
  absl::StatusOr<RestoredPartition> report;
  RETURN_IF_ERROR(DataDir::FillNew(request.data_dir, instance, [&](DataDir& folder) {
    report = Restore(request, by_id, options, *repository, folder).Run();
    return report.ok() ? finish() : report.status();
  }));
  return report;
}

// Lets a partition be restored separately after all were restored together, provided that it has not been used.
absl::Status RemoveUnusedPartition(const RestoreRequest& request) {
  const std::string& path = request.data_dir;
  if (!FileExists(path + "/RESTORED").value_or(false) || FileExists(path + "/cluster/RECORD").value_or(true)) {
    return absl::OkStatus();
  }
  // If the directory stays, the restore reports that it is not empty.
  std::optional<RestoreMark> mark;
  if (const auto store = OpenReadOnlyStore(path + "/db", /*damaged_too=*/false); store.ok())
    mark = ReadRestoreMark(path, **store);
  if (!mark || mark->partition == 0) return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto repository, BackupRepository::OpenExisting(request.repository));
  ASSIGN_OR_RETURN(const std::vector<BackupSummary> candidates, Candidates(*repository, request));
  if (const BackupNote& note = candidates.front().note; note.partitions != 0 && note.partition != mark->partition) {
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const auto locked, DataDir::Open(path));
  RETURN_IF_ERROR(RemoveFile(locked->path() + "/FORMAT"));
  std::error_code error;
  std::filesystem::remove_all(path, error);
  return error ? absl::UnavailableError(fmt::format("cannot remove {}: {}", path, error.message())) : absl::OkStatus();
}

std::string PartitionText(const RestoredPartition& report) {
  std::string out = fmt::format("restored   {} from backup {}\n", report.data_dir, report.backup);
  if (report.replayed > 0) out += fmt::format("replayed   {} commits from logs\n", FormatCount(report.replayed));
  out +=
      fmt::format("state of   commit {} at {}\n", FormatCount(report.applied.sequence), FormatMicros(report.wall_time));
  out +=
      fmt::format("epoch      the broker starts above {}, so that ids and tokens are never reused\n\n", report.epoch);
  return out + ToText(report.verified);
}

Json PartitionJson(const RestoredPartition& report) {
  Json json;
  json["data_dir"] = report.data_dir;
  json["backup_id"] = report.backup;
  json["replayed_commits"] = report.replayed;
  json["commit"] = {{"sequence", report.applied.sequence}, {"time", FormatMicros(report.wall_time)}};
  json["epoch_above"] = report.epoch;
  json["verified"] = Json::parse(ToJson(report.verified));
  return json;
}

}  // namespace

absl::StatusOr<RestoreUntil> RestoreUntil::Parse(const std::string& text) {
  RestoreUntil until;
  uint64_t sequence = 0;
  if (text == "latest") return until;
  if (absl::SimpleAtoi(text, &sequence)) {
    until.sequence = sequence;
  } else if (const absl::StatusOr<absl::Time> time = ParseTime(text); time.ok()) {
    until.time = ToMicros(*time);
  } else {
    return absl::InvalidArgumentError(fmt::format(
        "invalid recovery target '{}'; expected a time (2026-11-22T15:04:05Z), a commit number, or \"latest\"", text));
  }
  return until;
}

absl::StatusOr<RestoreReport> RestoreBackup(const RestoreRequest& request, const CoreOptions& options) {
  ASSIGN_OR_RETURN(const RestorePlan plan, PlanRestore(request));
  RETURN_IF_ERROR(RemoveUnusedPartition(plan.first));
  const bool by_id = request.backup.has_value();
  std::vector<RestoredPartition> others;
  const auto restore_others = [&]() -> absl::Status {
    for (const auto& [partition, part] : plan.others) {
      absl::StatusOr<RestoredPartition> restored =
          RestorePartition(part, by_id, options, [] { return absl::OkStatus(); });
      RETURN_IF_ERROR(Annotate(
          restored.status(),
          fmt::format("nothing was restored (--single-partition restores one partition at a time): partition {}",
                      partition)));
      others.push_back(*std::move(restored));
    }
    return SyncFolder(request.data_dir);
  };
  ASSIGN_OR_RETURN(RestoredPartition first, RestorePartition(plan.first, by_id, options, restore_others));
  RestoreReport report = {std::move(first), std::move(others), plan.warnings};
  if (!report.recorded) {
    report.warnings.emplace_back(
        "the backup directory is read-only, so this restore is not recorded there; another restore from it may issue "
        "the same task ids");
  }
  return report;
}

std::string ToText(const RestoreReport& report) {
  std::string out = PartitionText(report);
  for (const RestoredPartition& other : report.others) out += "\n" + PartitionText(other);
  return out;
}

std::string ToJson(const RestoreReport& report) {
  Json json = PartitionJson(report);
  for (const RestoredPartition& other : report.others) json["other_partitions"].push_back(PartitionJson(other));
  for (const std::string& warning : report.warnings) json["warnings"].push_back(warning);
  return Dump(json, 2);
}

}  // namespace penstock::broker
