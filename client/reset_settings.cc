#include "client/reset_settings.h"

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "client/task_spec.h"
#include "common/warnings/log.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock {
namespace {

// The names of the settings that differ from their defaults.
using SettingNames = std::set<std::string>;

void AddSetFields(const google::protobuf::Message& message, const std::string& prefix, SettingNames* names) {
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  for (const auto* field : fields) names->insert(prefix + std::string(field->name()));
}

SettingNames CustomSettings(const ScheduleInfo& schedule) {
  SettingNames names;
  if (!schedule.times.time_zone.empty() && schedule.times.time_zone != "UTC") names.insert("time_zone");
  if (schedule.times.start_time) names.insert("start_time");
  if (schedule.times.end_time) names.insert("end_time");
  if (schedule.start_within != absl::ZeroDuration()) names.insert("start_within");
  if (schedule.catch_up != NewSchedule().catch_up) names.insert("catch_up");
  if (schedule.overlap != NewSchedule().overlap) names.insert("overlap");
  if (!schedule.note.empty()) names.insert("note");
  if (v1::TaskSpec task; FillTaskSpec(schedule.task, &task).ok()) {
    AddSetFields(task, "task.", &names);
    AddSetFields(task.retry_policy(), "task.", &names);
  }
  for (const auto& [header, value] : schedule.task.options.headers) names.insert("task.headers." + header);
  return names;
}

SettingNames CustomSettings(const ThrottleInfo& throttle) {
  SettingNames names;
  if (!throttle.queues.empty()) names.insert("queues");
  if (!throttle.types.empty()) names.insert("types");
  if (!throttle.groups.empty()) names.insert("groups");
  if (!throttle.keys.empty()) names.insert("keys");
  if (throttle.per != ThrottlePer::kAll) names.insert("per");
  if (throttle.max_running) names.insert("max_running");
  if (!throttle.unit.empty()) names.insert("unit");
  if (!throttle.note.empty()) names.insert("note");
  if (const auto& rate = throttle.rate) {
    names.insert("rate");
    if (rate->burst != 0) names.insert("rate.burst");
  }
  if (const auto& breaker = throttle.circuit_breaker) {
    const CircuitBreaker defaults;
    names.insert("circuit_breaker");
    if (breaker->failure_percent != defaults.failure_percent) names.insert("circuit_breaker.failure_percent");
    if (breaker->window != defaults.window) names.insert("circuit_breaker.window");
    if (breaker->open_for != defaults.open_for) names.insert("circuit_breaker.open_for");
    if (!breaker->error_types.empty()) names.insert("circuit_breaker.error_types");
  }
  return names;
}

template <class Info>
void WarnAboutResetsOf(std::string_view kind, const Info& before, const Info& after) {
  SettingNames reset = CustomSettings(before);
  for (const std::string& name : CustomSettings(after)) reset.erase(name);
  if (reset.empty()) return;
  LogWarning("client", "upsert-resets-setting", before.name,
             fmt::format("the upsert of {} {} has reset {}; add these settings to its definition, or use Update to "
                         "reset them on purpose",
                         kind, before.name, fmt::join(reset, ", ")));
}

}  // namespace

void WarnAboutResets(const ScheduleInfo& before, const ScheduleInfo& after) {
  WarnAboutResetsOf("schedule", before, after);
}

void WarnAboutResets(const ThrottleInfo& before, const ThrottleInfo& after) {
  WarnAboutResetsOf("throttle", before, after);
}

}  // namespace penstock
