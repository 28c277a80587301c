#ifndef PENSTOCK_BROKER_SERVER_PARTITION_FINDINGS_H_
#define PENSTOCK_BROKER_SERVER_PARTITION_FINDINGS_H_

#include <string>

#include "broker/api/findings/findings.h"

namespace penstock::broker {

// Adds a line of AccessWatch::Notices, of this broker or of another.
void AddAccessNotice(std::string line, findings::Findings* findings);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_PARTITION_FINDINGS_H_
