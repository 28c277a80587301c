#include "broker/server/core_scrape.h"

#include <future>
#include <memory>
#include <optional>
#include <utility>

#include "broker/api/stats/recorder.h"
#include "common/clock.h"

namespace penstock::broker {
namespace {

constexpr absl::Duration kScrapeTimeout = absl::Seconds(2);
constexpr uint32_t kSchedulesPerScrapeStep = 2'000;

// Calls start(done) and waits for the argument of `done`, which may also be called after the deadline.
template <class Result, class Start>
std::optional<Result> AwaitResult(absl::Duration deadline, Start start) {
  const auto promise = std::make_shared<std::promise<Result>>();
  std::future<Result> future = promise->get_future();
  start([promise](Result result) { promise->set_value(std::move(result)); });
  if (future.wait_for(absl::ToChronoMicroseconds(deadline - ElapsedNow())) != std::future_status::ready)
    return std::nullopt;
  return future.get();
}

bool ScrapeStatus(Api& api, absl::Duration deadline, MetricsSnapshot* snapshot) {
  const auto status = AwaitResult<StatusFeed::Answer>(deadline, [&](auto done) { api.status.Get(done); });
  if (!status || !status->ok()) return false;
  snapshot->status = **status;
  return true;
}

bool ScrapeTypes(Api& api, absl::Duration deadline, MetricsSnapshot* snapshot) {
  snapshot->tenant_of = api.recorder->tenant_of();
  const auto status =
      AwaitResult<absl::Status>(deadline, [&](auto done) { api.recorder->Collect(done, kScrapeTimeout); });
  if (!status || !status->ok()) return false;
  snapshot->types = api.recorder->ReadTotals();
  return true;
}

bool ScrapeSchedules(Api& api, absl::Duration deadline, MetricsSnapshot* snapshot) {
  // Read first, so that a tick that becomes due during the scrape does not look late.
  snapshot->schedules_time = api.context.WallNow();
  std::vector<ScheduleView> schedules;
  for (bool more = true; more;) {
    const ListSchedulesCommand command = {{}, schedules.empty() ? "" : schedules.back().name, kSchedulesPerScrapeStep};
    std::optional<Reply> reply = AwaitResult<Reply>(deadline, [&](auto done) {
      Ask(api.context.door, api.context.tickets, command, kSmallCommandBytes, done, kScrapeTimeout);
    });
    auto* page = reply ? std::get_if<SchedulesReply>(&reply->value) : nullptr;
    if (page == nullptr) return false;
    for (ScheduleView& schedule : page->schedules) schedules.push_back(std::move(schedule));
    more = page->more;
  }
  snapshot->schedules = std::move(schedules);
  return true;
}

}  // namespace

void ScrapeCore(Api& api, MetricsSnapshot* snapshot) {
  const absl::Duration deadline = ElapsedNow() + kScrapeTimeout;
  // The status comes first: its requests are coalesced, so scrapes cannot fill the mailbox of a blocked core.
  snapshot->incomplete = !ScrapeStatus(api, deadline, snapshot) || !ScrapeTypes(api, deadline, snapshot) ||
                         !ScrapeSchedules(api, deadline, snapshot);
}

}  // namespace penstock::broker
