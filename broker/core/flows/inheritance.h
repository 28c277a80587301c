#ifndef PENSTOCK_BROKER_CORE_FLOWS_INHERITANCE_H_
#define PENSTOCK_BROKER_CORE_FLOWS_INHERITANCE_H_

#include <memory>
#include <string_view>
#include <vector>

#include "broker/model/task_terms.h"

namespace penstock::broker::flows {

using FollowUps = std::shared_ptr<const std::vector<NewTask>>;

// Gives the group and the tags of a completing task to those of its follow-up tasks that have none.
FollowUps InheritGroupAndTags(std::string_view identifiers, FollowUps follow_ups);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_INHERITANCE_H_
