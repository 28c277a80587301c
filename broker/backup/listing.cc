#include "broker/backup/listing.h"

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "broker/api/admin/backup_calls.h"
#include "broker/api/fields.h"
#include "broker/backup/retention.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::backup {
namespace {

// More than the clocks of brokers differ.
constexpr int64_t kConcurrentSeconds = 3'600;

std::optional<Worth> WorthOf(const v1::Backup& backup, const std::vector<Listing>& listings) {
  const auto& worths = std::ranges::find(listings, backup.broker(), &Listing::broker)->response->worths();
  const auto found = worths.find(backup.backup_id());
  return found == worths.end() ? std::nullopt : std::optional(static_cast<Worth>(found->second));
}

}  // namespace

absl::StatusOr<v1::ListBackupsResponse> MergeListings(const std::vector<Listing>& listings) {
  v1::ListBackupsResponse merged;
  std::set<std::string> seen;
  bool configured = false;
  for (const auto& [broker, response] : listings) {
    if (!response.ok()) {
      merged.add_problems(std::string(response.status().message()));
      continue;
    }
    configured |= response->has_list();
    for (const std::string& problem : response->list().problems()) {
      merged.add_problems(fmt::format("broker {}: {}", broker, problem));
    }
    for (const v1::Backup& backup : response->list().backups()) {
      v1::Backup identity = backup;
      identity.clear_path();  // mount points may differ
      if (seen.insert(identity.SerializeAsString()).second) (*merged.add_backups() = backup).set_broker(broker);
    }
  }
  if (!configured && merged.problems().empty()) return NoBackupDir();
  const auto order = [](const v1::Backup* one) {
    return std::pair(one->create_time().seconds(), one->commit_sequence());
  };
  std::stable_sort(merged.mutable_backups()->pointer_begin(), merged.mutable_backups()->pointer_end(),
                   [&](const v1::Backup* a, const v1::Backup* b) { return order(a) < order(b); });
  return merged;
}

absl::StatusOr<std::string> FindHolder(const std::vector<Listing>& listings, uint32_t id, bool needs_all) {
  ASSIGN_OR_RETURN(const v1::ListBackupsResponse merged, MergeListings(listings));
  const bool is_complete =
      std::all_of(listings.begin(), listings.end(), [](const Listing& listing) { return listing.response.ok(); });
  std::vector<std::string> holders;
  for (const v1::Backup& backup : merged.backups()) {
    if (backup.backup_id() == id) holders.push_back(backup.broker());
  }
  if (holders.size() > 1) {
    return BadField(FieldPath("broker"),
                    fmt::format("is required, because brokers {} each have a backup {}; add --on BROKER",
                                fmt::join(holders, " and "), id));
  }
  if (!is_complete && (holders.empty() || needs_all)) {
    return absl::FailedPreconditionError(fmt::format(
        "cannot determine which brokers have backup {} ({}); add --on BROKER", id, fmt::join(merged.problems(), "; ")));
  }
  if (holders.empty()) return absl::NotFoundError(fmt::format("backup {} not found on any broker", id));
  return holders.front();
}

absl::StatusOr<std::vector<v1::Backup>> FindExpired(const std::vector<Listing>& listings, const v1::Backup& created,
                                                    uint32_t keep) {
  ASSIGN_OR_RETURN(const v1::ListBackupsResponse merged, MergeListings(listings));
  const auto is_created = [&](const v1::Backup& backup) {
    return backup.broker() == created.broker() && backup.backup_id() == created.backup_id();
  };
  // By commit first, because clocks can be wrong.
  const auto order = [&](const v1::Backup& backup) {
    return std::tuple(backup.epoch(), backup.commit_sequence(), backup.create_time().seconds(), is_created(backup));
  };
  std::vector<v1::Backup> backups(merged.backups().begin(), merged.backups().end());
  // A backup of unknown worth, such as an unreadable one, neither counts nor expires.
  std::erase_if(backups, [&](const v1::Backup& backup) { return !WorthOf(backup, listings); });
  if (std::ranges::none_of(backups, is_created)) return absl::AbortedError("the new backup is not listed");
  std::ranges::stable_sort(backups, {}, order);
  std::vector<Worth> worths;
  for (const v1::Backup& backup : backups) {
    const bool is_ahead = order(backup) > order(created);
    if (is_ahead && backup.create_time().seconds() + kConcurrentSeconds > created.create_time().seconds()) {
      return absl::AbortedError(fmt::format("broker {} has a newer backup", backup.broker()));
    }
    // An old backup with later commits belongs to an abandoned history.
    worths.push_back(is_ahead ? Worth::kSpare : *WorthOf(backup, listings));
  }
  std::vector<v1::Backup> expired;
  for (const size_t index : SelectExpired(worths, keep)) expired.push_back(backups[index]);
  return expired;
}

}  // namespace penstock::broker::backup
