#ifndef PENSTOCK_BROKER_API_UIDS_UID_SERVICE_H_
#define PENSTOCK_BROKER_API_UIDS_UID_SERVICE_H_

#include "absl/types/span.h"
#include "broker/api/methods.h"

namespace penstock::broker::uids {

// The methods of penstock.internal.v1.UidService. Only brokers call them, so they are not in Methods().
absl::Span<const Method> UidServiceMethods();

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_API_UIDS_UID_SERVICE_H_
