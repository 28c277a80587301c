#include "broker/api/bulk/find_tasks.h"

#include <utility>

#include "broker/api/bulk/all_queues_scan.h"
#include "broker/api/search/run_page.h"

namespace penstock::broker {
namespace {

// Stored in jobs, and unlike every phase of a walk. The place is search::Position::before.
constexpr uint8_t kScanPhase = 0x40;

TaskFilter Restricted(TaskFilter filter, TaskFilter::Scope scope) {
  filter.set_scope(scope);
  return filter;
}

void WalkUntouched(std::shared_ptr<TaskSource> source, const PageRequest& request, TaskWalk::Done done) {
  auto filter = std::make_shared<const TaskFilter>(Restricted(*request.filter, TaskFilter::Scope::kUntouched));
  TaskWalk::Start(std::move(source), std::move(filter), request.from, request.page_size,
                  [done = std::move(done)](absl::StatusOr<TaskPage> page) {
                    if (page.ok() && std::exchange(page->at_end, false)) page->next = {kScanPhase, {UINT64_MAX}};
                    done(std::move(page));
                  });
}

void ScanTouched(std::shared_ptr<TaskSource> source, const PageRequest& request, TaskWalk::Done done) {
  search::Query query = {Restricted(*request.filter, TaskFilter::Scope::kTouched), nullptr, request.page_size};
  search::RunPage(std::move(source), search::PageBuilder(std::move(query), {.before = request.from.place[0]}),
                  [done = std::move(done)](const absl::Status& status, search::PageBuilder& builder) {
                    if (!status.ok()) return done(status);
                    TaskPage page;
                    page.next = {kScanPhase, {builder.Finish(&page).before}};
                    done(std::move(page));
                  });
}

}  // namespace

void FindTasks(std::shared_ptr<TaskSource> source, const PageRequest& request, TaskWalk::Done done) {
  if (request.filter->queue().empty()) return ScanAllQueues(std::move(source), request, std::move(done));
  // The key index is in the order of IDs.
  if (!request.follows_moves || !request.filter->unique_key().empty()) {
    return TaskWalk::Start(std::move(source), request.filter, request.from, request.page_size, std::move(done));
  }
  if (request.from.phase == kScanPhase) return ScanTouched(std::move(source), request, std::move(done));
  WalkUntouched(std::move(source), request, std::move(done));
}

}  // namespace penstock::broker
