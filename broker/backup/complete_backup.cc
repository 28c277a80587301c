#include "broker/backup/complete_backup.h"

#include <future>
#include <memory>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "broker/backup/retention.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::backup {
namespace {

constexpr absl::Duration kCatchUpTimeout = absl::Seconds(30);
constexpr absl::Duration kCatchUpInterval = absl::Milliseconds(50);
constexpr size_t kOwnerDigits = 8;

// penstock-offsite orders copies by their commit, because clocks can be wrong, and compares their owners.
std::string BackupName(absl::Time time, const Applied& commit, const BackupOwner& owner) {
  return fmt::format("{}-{}-{}-{}-{}", absl::FormatTime("%Y%m%dT%H%M%E3SZ", time, absl::UTCTimeZone()), commit.epoch,
                     commit.sequence, owner.instance.substr(0, kOwnerDigits),
                     (owner.lineage.empty() ? owner.instance : owner.lineage).substr(0, kOwnerDigits));
}

}  // namespace

Applied CommitInName(const std::string& name) {
  const std::vector<std::string> fields = absl::StrSplit(name, '-');
  Applied commit;
  const bool parsed =
      fields.size() > 2 && absl::SimpleAtoi(fields[1], &commit.epoch) && absl::SimpleAtoi(fields[2], &commit.sequence);
  return parsed ? commit : Applied();
}

absl::StatusOr<v1::CreateBackupResponse> CompleteBackup::Run() {
  manifest_.time = WallNow();
  manifest_.broker = first().broker_;
  ASSIGN_OR_RETURN(repository_, first().Open(request_.folder));
  std::vector<Applied> commits(replicas_.size());
  ASSIGN_OR_RETURN(commits.front(), first().LastCommit());
  for (size_t partition = 1; partition < replicas_.size(); ++partition) {
    const absl::StatusOr<Applied> commit = CatchUp(replicas_[partition]);
    RETURN_IF_ERROR(Annotate(commit.status(), fmt::format("partition {}", partition)));
    commits[partition] = *commit;
  }
  manifest_.name = request_.name = BackupName(manifest_.time, commits.front(), first().Identity());
  if (absl::Status created = CreateParts(commits); !created.ok()) {
    DeleteParts();
    return created;
  }
  *response_.mutable_backup() = response_.parts(0);
  for (size_t partition = 0; partition < replicas_.size(); ++partition) {
    RETURN_IF_ERROR(InPartition(partition, [&](BackupKeeper& keeper, BackupRepository& repository) -> absl::Status {
      ASSIGN_OR_RETURN(const uint64_t deleted, keeper.Rotate(request_, repository));
      if (partition == 0) {
        response_.set_deleted(deleted);
      } else {
        keeper.RecordSuccess(response_.parts(static_cast<int>(partition)), WallNow() - manifest_.time);
      }
      return absl::OkStatus();
    }));
  }
  return response_;
}

absl::StatusOr<Applied> CompleteBackup::CatchUp(const BackupKeeper::Replica& replica) const {
  const absl::Duration deadline = ElapsedNow() + kCatchUpTimeout;
  absl::StatusOr<Applied> target;
  while (ElapsedNow() < deadline) {
    if (first().stopping()) return absl::UnavailableError("the broker is stopping");
    const Applied local = replica.keeper->LastCommit().value_or(Applied());
    if (!target.ok() || target->epoch != local.epoch) target = replica.leader_commit();
    if (absl::IsFailedPrecondition(target.status())) break;
    if (target.ok() && target->epoch == local.epoch && target->sequence <= local.sequence) return local;
    absl::SleepFor(kCatchUpInterval);
  }
  RETURN_IF_ERROR(target.status());
  return absl::UnavailableError(
      fmt::format("the replica on broker {} is not in sync; see penstock cluster status", manifest_.broker));
}

absl::Status CompleteBackup::CreateParts(const std::vector<Applied>& commits) {
  for (size_t partition = 0; partition < replicas_.size(); ++partition) {
    RETURN_IF_ERROR(InPartition(partition, [&](BackupKeeper& keeper, BackupRepository& repository) -> absl::Status {
      ASSIGN_OR_RETURN(const v1::Backup part, keeper.CreatePart(request_, repository));
      *response_.add_parts() = part;
      if (part.commit_sequence() < commits[partition].sequence) {
        return absl::UnavailableError("the replica was replaced during the backup; retry later");
      }
      ASSIGN_OR_RETURN(manifest_.parts.emplace_back(), repository.Describe(part.backup_id()));
      return absl::OkStatus();
    }));
  }
  return WriteBackupManifest(repository_->path(), manifest_);
}

void CompleteBackup::DeleteParts() {
  size_t partition = 0;
  for (const v1::Backup& part : response_.parts()) {
    const absl::Status deleted = InPartition(partition, [&](BackupKeeper&, BackupRepository& repository) {
      return DeletePart(repository_->path(), partition, repository, part.backup_id());
    });
    if (!deleted.ok())
      LogFor("backup").warn("cannot delete an unfinished backup error=\"{}\"", ToStd(deleted.message()));
    ++partition;
  }
}

absl::Status CompleteBackup::InPartition(size_t partition,
                                         absl::FunctionRef<absl::Status(BackupKeeper&, BackupRepository&)> work) {
  BackupKeeper& keeper = *replicas_[partition].keeper;
  if (partition == 0) return work(keeper, *repository_);
  const auto run = [&]() -> absl::Status {
    ASSIGN_OR_RETURN(const auto repository, keeper.Open(request_.folder));
    return work(keeper, *repository);
  };
  const auto outcome = std::make_shared<std::promise<absl::Status>>();
  std::future<absl::Status> finished = outcome->get_future();
  keeper.Post([outcome, &run](const absl::Status& rejected) { outcome->set_value(rejected.ok() ? run() : rejected); });
  return Annotate(finished.get(), fmt::format("partition {}", partition));
}

}  // namespace penstock::broker::backup
