#ifndef PENSTOCK_BROKER_API_ACCESS_TEAM_NAMES_H_
#define PENSTOCK_BROKER_API_ACCESS_TEAM_NAMES_H_

// Teams choose the names of schedules, throttles and workers independently. Before a call is routed, the name in its
// request is resolved to the caller's own resource. The guard then checks the rewritten request as usual, so nothing
// here grants a permission.
//
// A schedule or throttle whose name is held by another team is stored as NAME@QUEUE.

#include <vector>

#include "broker/api/methods.h"

namespace penstock::broker {

// Set Method::resolve_name: on the rows that are routed by name, or on DrainWorker.
std::vector<Method> WithScheduleNames(std::vector<Method> methods);
std::vector<Method> WithThrottleNames(std::vector<Method> methods);
Method WithWorkerName(Method method);

// Resolves the name and runs the call. False: the name applies as it is, and the call has not been started.
bool RunWithTeamName(const Method& method, Api& api, const google::protobuf::Message& request,
                     google::protobuf::Message* response, Call& call);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_TEAM_NAMES_H_
