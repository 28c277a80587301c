#include "broker/api/bulk/all_queues_scan.h"

#include <utility>

#include "broker/api/search/run_page.h"

namespace penstock::broker {
namespace {

constexpr uint8_t kScanPassesMax = 10;

// The position of a scan, which the job's record stores as a page token.
struct ScanPass {
  static constexpr uint8_t kFoundFlag = 0x80;
  static constexpr uint64_t kFirstPage = UINT64_MAX;

  static ScanPass FromToken(const PageToken& token) {
    if (token.phase == 0) return {};
    return {static_cast<uint8_t>(token.phase & ~kFoundFlag), (token.phase & kFoundFlag) != 0, token.place[0],
            static_cast<Time>(token.place[1]), static_cast<Time>(token.place[2])};
  }
  PageToken ToToken() const {
    return {static_cast<uint8_t>(number | (found ? kFoundFlag : 0)),
            {before, static_cast<uint64_t>(created_since), static_cast<uint64_t>(start)}};
  }
  ScanPass Next() const { return {.number = static_cast<uint8_t>(number + 1), .created_since = start}; }

  uint8_t number = 1;
  bool found = false;  // a task that is not running
  uint64_t before = kFirstPage;
  Time created_since = 0;
  Time start = 0;
};

TaskPage FinishScanPage(ScanPass pass, bool single_pass, search::PageBuilder& builder) {
  TaskPage page;
  const search::Position next = builder.Finish(&page);
  for (const v1::Task& task : page.tasks) pass.found |= task.state() != v1::TASK_STATE_RUNNING;
  // Another task may have moved during a pass of several pages.
  const bool was_short = pass.before == ScanPass::kFirstPage;
  const bool is_last = pass.number > 1 && !pass.found && (was_short || pass.number == kScanPassesMax);
  page.at_end = next.done() && (single_pass || is_last);
  pass.before = next.before;
  page.next = (next.done() ? pass.Next() : pass).ToToken();
  return page;
}

}  // namespace

void ScanAllQueues(std::shared_ptr<TaskSource> source, const PageRequest& request, TaskWalk::Done done) {
  ScanPass pass = ScanPass::FromToken(request.from);
  if (pass.number > kScanPassesMax) {
    return done(absl::AbortedError("new tasks with the tag keep arriving; stop their producers, then delete again"));
  }
  if (pass.before == ScanPass::kFirstPage) pass.start = request.now;
  search::Query query = {*request.filter, nullptr, request.page_size};
  if (pass.number > 1) query.created_since = pass.created_since;
  search::RunPage(std::move(source), search::PageBuilder(std::move(query), {.before = pass.before}),
                  [pass, single_pass = request.dry_run, done = std::move(done)](const absl::Status& status,
                                                                                search::PageBuilder& builder) {
                    if (!status.ok()) return done(status);
                    done(FinishScanPage(pass, single_pass, builder));
                  });
}

}  // namespace penstock::broker
