#ifndef PENSTOCK_BROKER_API_SEARCH_SEARCH_CALLS_H_
#define PENSTOCK_BROKER_API_SEARCH_SEARCH_CALLS_H_

#include "broker/api/methods.h"

namespace penstock::broker::search {

// The row of TaskService.SearchTasks.
Method SearchTasksMethod();

}  // namespace penstock::broker::search

#endif  // PENSTOCK_BROKER_API_SEARCH_SEARCH_CALLS_H_
