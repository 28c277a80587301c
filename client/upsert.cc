// Upserts use only the interfaces' virtual methods, so they also work with fakes and users' subclasses.

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/queues.h"
#include "client/schedules.h"
#include "client/throttles.h"
#include "common/status.h"
#include "common/status_details.h"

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

// Decides which settings an upsert changes.
class UpsertedSettings {
 public:
  explicit UpsertedSettings(const std::vector<std::string>& reset) : reset_(reset.begin(), reset.end()) {}

  // The given value, else the default if the setting is reset, else nothing.
  template <class T>
  std::optional<T> Value(const std::string& name, const T& given, const T& default_value = T()) {
    const bool is_reset = reset_.erase(name) > 0;
    if (given != T()) return given;
    if (is_reset) return default_value;
    return std::nullopt;
  }

  bool Removes(const std::string& name, bool is_given) { return reset_.erase(name) > 0 && !is_given; }

  // Takes the names of a nested setting and its fields, which the update resets.
  void TakeNested(const std::string& name, std::vector<std::string>* out) {
    std::erase_if(reset_, [&](const std::string& path) {
      const bool matches = path == name || path.starts_with(name + ".");
      if (matches) out->push_back(path);
      return matches;
    });
  }

  // Call this after all settings.
  absl::Status CheckNames() const {
    if (reset_.empty()) return absl::OkStatus();
    return InvalidField("reset", *reset_.begin() + " is not a setting that can be reset");
  }

 private:
  std::set<std::string> reset_;
};

}  // namespace

absl::StatusOr<ScheduleInfo> ScheduleClient::Upsert(const NewSchedule& schedule) {
  UpsertedSettings settings(schedule.reset);
  ScheduleChange change = {.times = schedule.times,
                           .task = schedule.task,
                           .start_within = settings.Value("start_within", schedule.start_within),
                           .catch_up = settings.Value("catch_up", schedule.catch_up, CatchUp::kOne),
                           .overlap = settings.Value("overlap", schedule.overlap, Overlap::kAllow),
                           .note = settings.Value("note", schedule.note)};
  settings.TakeNested("times", &change.reset);
  settings.TakeNested("task", &change.reset);
  RETURN_IF_ERROR(settings.CheckNames());
  return UpdateOrCreate([&] { return Update(schedule.name, change); }, [&] { return Create(schedule); });
}

absl::StatusOr<QueueInfo> QueueClient::Upsert(const std::string& name, const QueueSettings& settings) {
  return UpdateOrCreate([&] { return Update(name, settings); }, [&] { return Create(name, settings); });
}

absl::StatusOr<ThrottleInfo> ThrottleClient::Upsert(const NewThrottle& throttle) {
  UpsertedSettings settings(throttle.reset);
  ThrottleChange change = {
      .queues = settings.Value("queues", throttle.queues),
      .types = settings.Value("types", throttle.types),
      .per = settings.Value("per", throttle.per, ThrottlePer::kAll),
      .max_running = throttle.max_running,
      .no_max_running = settings.Removes("max_running", throttle.max_running.has_value()),
      .rate = throttle.rate,
      .no_rate = settings.Removes("rate", throttle.rate.has_value()),
      .note = settings.Value("note", throttle.note),
      .groups = settings.Value("groups", throttle.groups),
      .keys = settings.Value("keys", throttle.keys),
      .circuit_breaker = throttle.circuit_breaker,
      .no_circuit_breaker = !throttle.circuit_breaker && settings.Removes("circuit_breaker", false),
      .unit = settings.Value("unit", throttle.unit)};
  settings.TakeNested("circuit_breaker", &change.reset);
  RETURN_IF_ERROR(settings.CheckNames());
  return UpdateOrCreate([&] { return Update(throttle.name, change); }, [&] { return Create(throttle); });
}

}  // namespace penstock
