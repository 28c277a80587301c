#ifndef PENSTOCK_BROKER_API_FINDINGS_SCHEDULES_H_
#define PENSTOCK_BROKER_API_FINDINGS_SCHEDULES_H_

#include <vector>

#include "broker/api/findings/findings.h"
#include "broker/model/schedule.h"

namespace penstock::broker::findings {

// `schedules` is the result of Schedules::Troubled.
void AddScheduleFindings(const std::vector<ScheduleView>& schedules, Findings* findings);

}  // namespace penstock::broker::findings

#endif  // PENSTOCK_BROKER_API_FINDINGS_SCHEDULES_H_
