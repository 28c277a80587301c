#ifndef PENSTOCK_BROKER_CORE_RECOVERY_FEATURE_AUDIT_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_FEATURE_AUDIT_H_

#include "broker/core/recovery/audit_reader.h"

namespace penstock::broker {

// Checks the records that do not depend on the state of tasks, such as schedules, throttles and cache entries.
void AuditFeatureRecords(AuditReader& reader);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_FEATURE_AUDIT_H_
