#ifndef PENSTOCK_BROKER_API_ERASURE_REDACT_H_
#define PENSTOCK_BROKER_API_ERASURE_REDACT_H_

// The record of a deletion must not preserve the identifiers that it erased.

#include "google/protobuf/message.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker::erasure {

// In DeleteTask and in bulk erasures, these replace each identifier with "sha256:" and 16 digits of its hash.
v1::BulkJobSpec Redacted(v1::BulkJobSpec spec);
void RedactRequest(google::protobuf::Message* request);

bool HasRedactedValue(v1::TaskFilter filter);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_API_ERASURE_REDACT_H_
