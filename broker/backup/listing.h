#ifndef PENSTOCK_BROKER_BACKUP_LISTING_H_
#define PENSTOCK_BROKER_BACKUP_LISTING_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/backup/peer_client.h"

namespace penstock::broker::backup {

// One broker's response to a list request. An error names the broker.
struct Listing {
  std::string broker;
  absl::StatusOr<PeerResponse> response;
};

// Oldest first. A backup in a shared directory appears once, with the first broker that lists it.
absl::StatusOr<v1::ListBackupsResponse> MergeListings(const std::vector<Listing>& listings);

// The broker that has backup `id`. Fails if the id is ambiguous, and with `needs_all` also if a listing is incomplete.
absl::StatusOr<std::string> FindHolder(const std::vector<Listing>& listings, uint32_t id, bool needs_all);

// The backups to delete so that the brokers that have responded keep `keep` in total, oldest first. Aborted unless
// `created` is the newest, so that two brokers never delete each other's new backups.
absl::StatusOr<std::vector<v1::Backup>> FindExpired(const std::vector<Listing>& listings, const v1::Backup& created,
                                                    uint32_t keep);

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_LISTING_H_
