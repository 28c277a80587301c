#include "worker/periodic/upserter.h"

#include <set>
#include <string>
#include <utility>

#include "client/backoff.h"
#include "client/messages.h"
#include "common/clock.h"
#include "common/cron.h"
#include "common/logging.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"

namespace penstock::periodic {
namespace {

absl::Status ValidateOne(const NewSchedule& schedule) {
  RETURN_IF_ERROR(ToRequest(schedule).status());
  if (const std::string problem = ProblemOfName(schedule.name); !problem.empty()) return InvalidField("name", problem);
  if (schedule.task.options.run_time || schedule.task.options.expire_time) {
    return InvalidField("task", "remove run_time and expire_time; the schedule determines when the task runs");
  }
  const ScheduleTimes& times = schedule.times;
  if (!times.cron.empty()) {
    const absl::Status parsed = Cron::Parse(times.cron).status();
    return parsed.ok() ? parsed : InvalidField("times.cron", std::string(parsed.message()));
  }
  if (times.interval < absl::Seconds(1)) return InvalidField("times.interval", "must be at least 1 s");
  if (!times.time_zone.empty()) return InvalidField("times.time_zone", "applies only to cron");
  return absl::OkStatus();
}

}  // namespace

absl::Status Validate(const std::vector<NewSchedule>& schedules) {
  std::set<std::string> names;
  for (const NewSchedule& schedule : schedules) {
    const absl::Status status = names.insert(schedule.name).second
                                    ? ValidateOne(schedule)
                                    : InvalidField("name", "is declared twice; give each schedule its own name");
    RETURN_IF_ERROR(Annotate(status, "periodic task " + schedule.name));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Upserter>> Upserter::Start(ClientOptions options, std::vector<NewSchedule> schedules) {
  options.when_unavailable = WhenUnavailable::kFailFast;  // Stop cannot interrupt a call
  ASSIGN_OR_RETURN(std::unique_ptr<Client> client, Client::Connect(options));
  return std::make_unique<Upserter>(std::move(client), options, std::move(schedules));
}

Upserter::Upserter(std::unique_ptr<Client> client, const ClientOptions& options, std::vector<NewSchedule> schedules)
    : thread_([this, client = std::move(client), options, schedules = std::move(schedules)] {
        const absl::Status status = UpsertAll(*client, options, schedules);
        MutexLock lock(mu_);
        done_ = true;
        error_ = status;
        if (!error_.ok() && on_error_) on_error_(error_);
        changed_.SignalAll();
      }) {}

absl::Status Upserter::UpsertAll(Client& client, const ClientOptions& options, std::vector<NewSchedule> pending) {
  // A declaration is complete.
  for (NewSchedule& schedule : pending)
    schedule.reset = {"times", "task", "start_within", "catch_up", "overlap", "note"};
  for (int round = 1; !pending.empty(); ++round) {
    for (const NewSchedule& schedule : std::exchange(pending, {})) {
      if (WaitForStop(absl::ZeroDuration())) return absl::OkStatus();
      const absl::Status status = client.Schedules().Upsert(schedule).status();
      if (absl::IsInvalidArgument(status)) return Annotate(status, "periodic task " + schedule.name);
      if (absl::IsPermissionDenied(status)) {
        LogFor("worker").error(
            "cannot store a periodic task; grant this worker the permissions administer and read-payloads for its "
            "queue, or upsert the schedule in a deploy step schedule={} reason=\"{}\"",
            schedule.name, status.ToString(absl::StatusToStringMode::kWithNoExtraData));
      } else if (!status.ok()) {
        LogFor("worker").warn("cannot store a periodic task; retrying schedule={} reason=\"{}\"", schedule.name,
                              status.ToString(absl::StatusToStringMode::kWithNoExtraData));
        pending.push_back(schedule);
      }
    }
    if (!pending.empty()) WaitForStop(Backoff(options, round));
  }
  return absl::OkStatus();
}

bool Upserter::WaitForStop(absl::Duration timeout) {
  MutexLock lock(mu_);
  if (!stopping_) changed_.WaitFor(mu_, timeout);
  return stopping_;
}

bool Upserter::Await(absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  MutexLock lock(mu_);
  while (!done_ && ElapsedNow() < deadline) changed_.WaitFor(mu_, deadline - ElapsedNow());
  return done_;
}

void Upserter::SetErrorHandler(ErrorHandler handler) {
  MutexLock lock(mu_);
  on_error_ = std::move(handler);
  if (!error_.ok()) on_error_(error_);
}

void Upserter::Stop() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
    changed_.SignalAll();
  }
  if (thread_.joinable()) thread_.join();
}

}  // namespace penstock::periodic
