#ifndef PENSTOCK_BROKER_API_CURSORS_SOURCE_STATUS_H_
#define PENSTOCK_BROKER_API_CURSORS_SOURCE_STATUS_H_

#include <vector>

#include "broker/api/access/gate.h"
#include "broker/core/cursors/commands.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

const char* SourceStateName(cursors::SourceState state);

// Adds the problems and notices of the sources that the caller may read.
void AddSourceStatus(const std::vector<cursors::Source>& sources, const Pass* pass, v1::BrokerStatus* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_CURSORS_SOURCE_STATUS_H_
