#ifndef PENSTOCK_BROKER_CORE_UIDS_RETENTION_H_
#define PENSTOCK_BROKER_CORE_UIDS_RETENTION_H_

#include <string>

#include "broker/model/types.h"

namespace penstock::broker {
struct CoreContext;
class Lifecycle;
}  // namespace penstock::broker

namespace penstock::broker::uids {

// The minimum lifetime of a record that names a task.
inline constexpr Span kEnqueuedRetention = 24 * kHour;
// The lifetime of a record with a rejection or with cancellations, from its last change.
inline constexpr Span kPendingRetention = 30 * kEnqueuedRetention;

// Deletes the record with this key, or puts it on a later expiry list if it is still needed.
void ExpireUid(CoreContext& context, Lifecycle& lifecycle, const std::string& key);

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_CORE_UIDS_RETENTION_H_
