#include "broker/api/bulk/find_tasks.h"

#include <algorithm>
#include <utility>

#include "broker/api/bulk/all_queues_scan.h"
#include "broker/api/bulk/bulk_job.h"
#include "broker/api/bulk/covered_children.h"
#include "broker/api/open_calls.h"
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

TaskWalk::Done WithoutCoveredChildren(std::shared_ptr<TaskSource> source, std::shared_ptr<const TaskFilter> filter,
                                      TaskWalk::Done done) {
  return
      [source = std::move(source), filter = std::move(filter), done = std::move(done)](absl::StatusOr<TaskPage> page) {
        const auto is_child = [](const v1::Task& task) { return task.spec().has_parent(); };
        if (!page.ok() || std::ranges::none_of(page->tasks, is_child)) return done(std::move(page));
        const absl::Status refused =
            source->Read([filter, done, found = *std::move(page)](std::unique_ptr<TaskReader> reader) mutable {
              const absl::Status status =
                  reader == nullptr ? StoppingError() : RemoveCoveredChildren(*filter, *reader, &found.tasks);
              reader.reset();
              status.ok() ? done(std::move(found)) : done(status);
            });
        if (!refused.ok()) done(refused);
      };
}

}  // namespace

void FindTasks(std::shared_ptr<TaskSource> source, const PageRequest& request, TaskWalk::Done done) {
  if (request.filter->queue().empty()) return ScanAllQueues(std::move(source), request, std::move(done));
  // The key index is in the order of IDs.
  if (!FollowsMoves(request.action) || !request.filter->unique_key().empty()) {
    return TaskWalk::Start(std::move(source), request.filter, request.from, request.page_size, std::move(done));
  }
  // A dry run counts the children, too. A job on its selection goes by ascending ID, so parents come first.
  if (request.action == v1::BULK_ACTION_CANCEL && !request.dry_run) {
    done = WithoutCoveredChildren(source, request.filter, std::move(done));
  }
  if (request.from.phase == kScanPhase) return ScanTouched(std::move(source), request, std::move(done));
  WalkUntouched(std::move(source), request, std::move(done));
}

}  // namespace penstock::broker
