#ifndef PENSTOCK_BROKER_API_SEARCH_RUN_PAGE_H_
#define PENSTOCK_BROKER_API_SEARCH_RUN_PAGE_H_

#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "broker/api/search/page_builder.h"
#include "broker/api/tasks/task_walk.h"

namespace penstock::broker::search {

using PageDone = std::function<void(const absl::Status& status, PageBuilder& page)>;

// Advances the page until it is complete. Calls `done` once, from a thread that must not be blocked.
void RunPage(std::shared_ptr<TaskSource> source, PageBuilder page, PageDone done);

}  // namespace penstock::broker::search

#endif  // PENSTOCK_BROKER_API_SEARCH_RUN_PAGE_H_
