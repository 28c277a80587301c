#include "broker/backup/freshness.h"

#include <algorithm>

#include "broker/storage/disk/backup_manifest.h"
#include "broker/storage/disk/backup_repository.h"
#include "broker/storage/disk/storage_files.h"
#include "common/clock.h"
#include "common/units.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker::backup {
namespace {

constexpr absl::Duration kClockTolerance = absl::Minutes(1);
constexpr absl::Duration kDefaultOffsiteMaxAge = absl::Hours(48);

bool IsMarkedCorrupt(const std::string& set, const BackupManifest& manifest) {
  for (size_t partition = 0; partition < manifest.parts.size(); ++partition) {
    if (BackupRepository::IsMarkedCorrupt(SetOfPartition(set, partition), manifest.parts[partition].id)) return true;
  }
  return false;
}

}  // namespace

void Freshness::Merge(int64_t other_complete, int64_t other_offsite) {
  const int64_t latest = absl::ToUnixSeconds(WallNow() + kClockTolerance);
  if (other_complete <= latest) complete = std::max(complete, other_complete);
  if (other_offsite <= latest) offsite = std::max(offsite, other_offsite);
}

absl::Duration Freshness::OffsiteAge() const {
  return std::max(WallNow() - absl::FromUnixSeconds(offsite), absl::ZeroDuration());
}

std::string Freshness::OffsiteProblem() const {
  if (offsite_max_age == absl::ZeroDuration() || OffsiteAge() <= offsite_max_age) return "";
  if (offsite == 0) return "no backup has an off-site copy yet; check the log of penstock-offsite";
  return fmt::format(
      "the newest off-site copy is older than {} (backup.offsite_max_age); check that backups are "
      "created, and the log of penstock-offsite",
      penstock::FormatDuration(offsite_max_age));
}

Freshness ReadFreshness(const std::string& backup_dir, absl::Duration max_age,
                        absl::FunctionRef<Standing(const std::string& name)> standing_of) {
  Freshness freshness;
  freshness.offsite_max_age = max_age;
  const std::string set = backup_dir + "/default";
  const auto judge = [&, marked = ReadAbandonedMark(set)](const std::string& name) {
    if (name.empty()) return Standing::kSuperseded;
    return name == marked ? Standing::kAbandoned : standing_of(name);
  };
  if (const auto ids = ListBackupManifests(set); ids.ok() && !ids->empty()) {
    const BackupManifest newest = ReadBackupManifest(set, ids->back()).value_or(BackupManifest());
    const Standing standing = judge(newest.name);
    if (standing == Standing::kCurrent && !IsMarkedCorrupt(set, newest)) {
      freshness.Merge(absl::ToUnixSeconds(newest.time), 0);
    }
    freshness.newest_name = newest.name;
    freshness.abandoned = standing == Standing::kAbandoned;
  }
  // Written by penstock-offsite.
  if (const std::string record = backup_dir + "/.offsite"; FileExists(record).value_or(false)) {
    const Fields copy = ParseFields(ReadWholeFile(record).value_or(""));
    if (judge(TextOf(copy, "name")) != Standing::kAbandoned) {
      freshness.Merge(0, static_cast<int64_t>(NumberOf(copy, "time")));
    }
    if (max_age == absl::ZeroDuration()) freshness.offsite_max_age = kDefaultOffsiteMaxAge;
  }
  return freshness;
}

absl::Status MarkAbandoned(const std::string& backup_dir, const std::string& name) {
  const std::string set = backup_dir + "/default";
  if (ReadAbandonedMark(set) == name) return absl::OkStatus();
  return ReplaceFile(rocksdb::Env::Default(), set, "ABANDONED", fmt::format("name={}\n", name));
}

absl::Status UnmarkAbandoned(const std::string& backup_dir) { return RemoveFile(backup_dir + "/default/ABANDONED"); }

}  // namespace penstock::broker::backup
