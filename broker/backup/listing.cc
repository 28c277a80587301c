#include "broker/backup/listing.h"

#include <algorithm>
#include <set>
#include <utility>

#include "broker/api/admin/backup_calls.h"
#include "broker/api/fields.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::backup {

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

}  // namespace penstock::broker::backup
