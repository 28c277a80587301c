#ifndef PENSTOCK_BROKER_API_ACCESS_AUDIT_OPTIONS_H_
#define PENSTOCK_BROKER_API_ACCESS_AUDIT_OPTIONS_H_

#include <cstdint>

#include "broker/model/types.h"

namespace penstock::broker {

struct AuditOptions {
  Span retention = 0;  // 0: there is no audit
  uint64_t entries_max = 1'000'000;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_AUDIT_OPTIONS_H_
