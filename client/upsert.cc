// Upserts use only the interfaces' virtual methods, so they also work with fakes and users' subclasses.

#include <tuple>
#include <utility>

#include "client/queues.h"
#include "client/reset_settings.h"
#include "client/schedules.h"
#include "client/throttles.h"
#include "common/status.h"

namespace penstock {
namespace {

template <class Update, class Create>
auto UpdateOrCreate(const Update& update, const Create& create) {
  // More than two rounds are needed only if another process keeps deleting the resource.
  constexpr int kRounds = 5;
  for (int round = 1;; ++round) {
    auto result = update();
    if (!absl::IsNotFound(result.status())) return result;
    result = create();
    if (!absl::IsAlreadyExists(result.status()) || round == kRounds) return result;
  }
}

// An upsert that replaces the whole definition. It also works for a caller who may not read the old one.
template <class Resources, class Definition, class Update>
auto ReplaceOrCreate(Resources& resources, const Definition& definition, const Update& update) {
  auto before = resources.Get(definition.name);
  if (absl::IsUnavailable(before.status()) || absl::IsDeadlineExceeded(before.status())) return before;
  auto after = UpdateOrCreate(update, [&] { return resources.Create(definition); });
  if (before.ok() && after.ok()) WarnAboutResets(*before, *after);
  return after;
}

// The broker rounds up to microseconds, and reports the default time zone by name.
auto ComparableTimes(const ScheduleTimes& times) {
  const auto round = [](absl::Duration span) { return absl::Ceil(span, absl::Microseconds(1)); };
  return std::tuple(times.cron, times.time_zone.empty() ? "UTC" : times.time_zone, round(times.interval),
                    round(times.start_time.value_or(absl::UnixEpoch()) - absl::UnixEpoch()),
                    round(times.end_time.value_or(absl::InfiniteFuture()) - absl::UnixEpoch()));
}

}  // namespace

absl::StatusOr<ScheduleInfo> ScheduleClient::Upsert(const NewSchedule& schedule) {
  const ScheduleChange without_times = {.task = schedule.task,
                                        .start_within = schedule.start_within,
                                        .catch_up = schedule.catch_up,
                                        .overlap = schedule.overlap,
                                        .note = schedule.note};
  const auto update = [&] {
    ScheduleChange change = without_times;
    change.times = schedule.times;
    absl::StatusOr<ScheduleInfo> updated = Update(schedule.name, std::move(change));
    if (!absl::IsInvalidArgument(updated.status()) || !schedule.times.end_time) return updated;
    // The broker rejects times without a future tick, even if they are unchanged.
    absl::StatusOr<ScheduleInfo> stored = Get(schedule.name);
    if (!stored.ok()) return stored;
    if (ComparableTimes(stored->times) != ComparableTimes(schedule.times)) return updated;
    return Update(schedule.name, without_times);
  };
  return ReplaceOrCreate(*this, schedule, update);
}

absl::StatusOr<QueueInfo> QueueClient::Upsert(const std::string& name, const QueueSettings& settings) {
  return UpdateOrCreate([&] { return Update(name, settings); }, [&] { return Create(name, settings); });
}

absl::StatusOr<ThrottleInfo> ThrottleClient::Upsert(const NewThrottle& throttle) {
  const ThrottleChange change = {.queues = throttle.queues,
                                 .types = throttle.types,
                                 .per = throttle.per,
                                 .max_running = throttle.max_running,
                                 .no_max_running = !throttle.max_running.has_value(),
                                 .rate = throttle.rate,
                                 .no_rate = !throttle.rate.has_value(),
                                 .note = throttle.note,
                                 .groups = throttle.groups,
                                 .keys = throttle.keys,
                                 .circuit_breaker = throttle.circuit_breaker,
                                 .no_circuit_breaker = !throttle.circuit_breaker.has_value(),
                                 .unit = throttle.unit};
  return ReplaceOrCreate(*this, throttle, [&] { return Update(throttle.name, change); });
}

}  // namespace penstock
