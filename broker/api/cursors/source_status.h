#ifndef PENSTOCK_BROKER_API_CURSORS_SOURCE_STATUS_H_
#define PENSTOCK_BROKER_API_CURSORS_SOURCE_STATUS_H_

#include <vector>

#include "broker/core/cursors/commands.h"

namespace penstock::broker {

const char* SourceStateName(cursors::SourceState state);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_CURSORS_SOURCE_STATUS_H_
