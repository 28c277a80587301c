#include "broker/core/recovery/feature_repair.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "broker/storage/records.h"
#include "common/status.h"
#include "penstock/internal/v1/uids.pb.h"

namespace penstock::broker {
namespace {

absl::Status SaveErasures(RecordCopier& copier) {
  for (const auto& [family, kind] : {std::pair(Family::kIndex, 'L'), {Family::kIndex, 'Z'}, {Family::kMeta, 'e'}}) {
    RETURN_IF_ERROR(copier.EachOf(family, kind, [&, to = family](std::string_view key, std::string_view value) {
      copier.rebuilt().commit.Put(to, key, value);
      if (key[1] == 'L') copier.rebuilt().forgotten[0].emplace_back(key);
      return absl::OkStatus();
    }));
  }
  return absl::OkStatus();
}

absl::Status SaveUids(RecordCopier& copier) {
  return copier.EachOf(Family::kIndex, 'N', [&](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const auto record, OpenRecord<records::UidRecord>(key, value));
    copier.rebuilt().commit.Put(Family::kIndex, key, value);
    copier.rebuilt().forgotten[BucketOf(record.keep_until())].emplace_back(key);
    return absl::OkStatus();
  });
}

absl::Status SaveSources(RecordCopier& copier) {
  return copier.EachOf(Family::kIndex, 'H', [&](std::string_view key, std::string_view value) -> absl::Status {
    RETURN_IF_ERROR(OpenRecord<records::SourceRecord>(key, value).status());
    copier.rebuilt().commit.Put(Family::kIndex, key, value);
    return absl::OkStatus();
  });
}

absl::Status SaveCursors(RecordCopier& copier, uint64_t* highest_version) {
  return copier.EachOf(Family::kIndex, 'K', [&](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const auto record, OpenRecord<records::CursorRecord>(key, value));
    *highest_version = std::max<uint64_t>(*highest_version, record.version());
    copier.rebuilt().commit.Put(Family::kIndex, key, value);
    return absl::OkStatus();
  });
}

// A schedule whose progress is lost is paused.
absl::Status SaveSchedules(RecordCopier& copier, Time now, RebuildReport* report) {
  RETURN_IF_ERROR(copier.EachOf(Family::kMeta, 'd', [&](std::string_view key, std::string_view value) {
    const std::string name(key.substr(2));
    const std::string progress_key = copier.rebuilt().keys.ScheduleProgress(name);
    copier.rebuilt().commit.Put(Family::kMeta, key, value);
    if (const auto progress = copier.known().commit.Get(Family::kMeta, progress_key); progress.ok()) {
      copier.rebuilt().commit.Put(Family::kMeta, progress_key, *progress);
      return absl::OkStatus();
    }
    records::ScheduleProgressRecord lost;
    lost.set_paused(true);
    lost.set_error("its progress was lost; it is paused until you resume it");
    lost.set_error_time(now);
    copier.rebuilt().Put(Family::kMeta, progress_key, lost);
    report->schedules_paused.push_back(name);
    return absl::OkStatus();
  }));
  return copier.EachOf(Family::kMeta, 'n', [&](std::string_view key, std::string_view) {
    const std::string name(key.substr(2));
    if (!copier.known().commit.Get(Family::kMeta, copier.rebuilt().keys.Schedule(name)).ok())
      report->schedules_lost.push_back(name);
    return absl::OkStatus();
  });
}

// Throttles, bulk jobs, the clock record, the audit log, the signing key, sign-outs, statistics, ID salts, the
// format boundary and bindings.
// Circuits ('i') are left out and so closed, because they refer to fencing tokens that may be issued again.
absl::Status CopyUnchangedRecords(RecordCopier& copier) {
  for (const char kind : {'l', 'b', 'w', 'u', 'g', 'o', 'r', 'h', 'z', 'f', 'm'}) {
    RETURN_IF_ERROR(copier.EachOf(Family::kMeta, kind, [&](std::string_view key, std::string_view value) {
      copier.rebuilt().commit.Put(Family::kMeta, key, value);
      return absl::OkStatus();
    }));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<uint64_t> RepairFeatureRecords(RecordCopier& copier, Time now, RebuildReport* report) {
  uint64_t highest_version = 0;
  RETURN_IF_ERROR(SaveErasures(copier));
  RETURN_IF_ERROR(SaveSchedules(copier, now, report));
  RETURN_IF_ERROR(SaveCursors(copier, &highest_version));
  RETURN_IF_ERROR(SaveSources(copier));
  RETURN_IF_ERROR(SaveUids(copier));
  RETURN_IF_ERROR(CopyUnchangedRecords(copier));
  return highest_version;
}

}  // namespace penstock::broker
