#ifndef PENSTOCK_BROKER_API_ERASURE_REDACT_H_
#define PENSTOCK_BROKER_API_ERASURE_REDACT_H_

// The record of a deletion must not preserve the identifiers that it erased.

#include "google/protobuf/message.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker::erasure {

// Replaces the filter's identifiers and texts, and the reason, with "sha256:" and 16 digits of their hash.
v1::BulkJobSpec Scrubbed(v1::BulkJobSpec spec);
// The same, but only for an erasure.
v1::BulkJobSpec Redacted(v1::BulkJobSpec spec);
// For the audit log, whose entries never change. It also covers the cancellations that precede an erasure.
void RedactRequest(google::protobuf::Message* request);

// Whether `other` has an identifier of the erasure, or a reason, which can name anything.
bool MayReveal(const v1::BulkJobSpec& other, const v1::BulkJobSpec& erasure);

bool HasRedactedValue(v1::TaskFilter filter);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_API_ERASURE_REDACT_H_
