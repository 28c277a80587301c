#include "broker/core/admin/records.h"

#include <utility>

#include "broker/model/labels.h"

namespace penstock::broker {
namespace {

void WriteTask(const ScheduledTask& task, records::ScheduleRecord::Task* out) {
  out->set_queue(task.queue);
  out->set_type(task.type);
  out->set_priority(task.priority);
  out->set_unique_key(task.unique_key);
  if (task.unique_conflict != UniqueConflict::kKeep) {
    out->set_unique_conflict(static_cast<uint32_t>(task.unique_conflict));
  }
  out->set_key(task.key);
  out->set_group(task.group);
  SetLabels(task.labels, out->mutable_labels());
  out->set_spec(task.spec);
  EncodeTerms(task, out->mutable_terms());
  out->mutable_owner()->Assign(task.owner.begin(), task.owner.end());
  for (const auto& [right, queue] : task.permissions) {
    records::ScheduleRecord::Task::Permission* permission = out->add_permissions();
    permission->set_right(static_cast<uint32_t>(right));
    permission->set_queue(queue);
  }
}

// Format 3 had a field for each term.
TaskTerms ReadOldTerms(const records::ScheduleRecord::Task& record) {
  TaskTerms terms;
  terms.run_timeout = record.run_timeout();
  terms.life_timeout = record.life_timeout();
  if (record.has_max_attempts()) terms.retry.max_attempts = record.max_attempts();
  if (record.has_initial_backoff()) terms.retry.initial_backoff = record.initial_backoff();
  if (record.has_multiplier()) terms.retry.multiplier = record.multiplier();
  if (record.has_max_backoff()) terms.retry.max_backoff = record.max_backoff();
  if (record.has_jitter()) terms.retry.jitter = record.jitter();
  if (record.has_backoff()) terms.retry.backoff = static_cast<Backoff>(record.backoff());
  terms.unique_window = record.unique_window();
  terms.unique_waiting = record.unique_waiting();
  if (record.cost() != 0) terms.cost = static_cast<uint16_t>(record.cost());
  if (record.has_result_retention()) terms.result_retention = record.result_retention();
  return terms;
}

ScheduledTask ReadTask(const records::ScheduleRecord::Task& record) {
  ScheduledTask task;
  if (!record.has_terms()) {
    task.terms() = ReadOldTerms(record);
  } else {
    // Its envelope has a checksum: what does not fit is from a later version.
    DecodeTerms(record.terms(), &task);
  }
  task.queue = record.queue();
  task.type = record.type();
  task.priority = static_cast<uint8_t>(record.priority());
  task.unique_key = record.unique_key();
  if (record.unique_conflict() != 0) task.unique_conflict = static_cast<UniqueConflict>(record.unique_conflict());
  task.key = record.key();
  task.group = record.group();
  task.labels = LabelText(record.labels());
  task.spec = record.spec();
  task.owner.assign(record.owner().begin(), record.owner().end());
  for (const auto& permission : record.permissions()) {
    task.permissions.emplace_back(static_cast<Right>(permission.right()), permission.queue());
  }
  return task;
}

}  // namespace

records::ScheduleRecord ToRecord(const ScheduleView& schedule, const std::string& newer) {
  const ScheduleDefinition& definition = *schedule.definition;
  auto record = StartFrom<records::ScheduleRecord>(newer);
  record.set_cron(definition.times.cron);
  record.set_time_zone(definition.times.time_zone);
  record.set_interval(definition.times.interval);
  record.set_start_time(definition.times.start);
  if (definition.times.end != kNever) record.set_end_time(definition.times.end);
  record.set_anchor(schedule.anchor);
  WriteTask(definition.task, record.mutable_task());
  record.set_start_within(definition.start_within);
  record.set_catch_up(static_cast<uint32_t>(definition.catch_up));
  record.set_overlap(static_cast<uint32_t>(definition.overlap));
  record.set_note(definition.note);
  record.set_create_time(schedule.create_time);
  record.set_update_time(schedule.update_time);
  return record;
}

records::ScheduleProgressRecord ToProgressRecord(const ScheduleView& schedule, const std::string& newer) {
  auto record = StartFrom<records::ScheduleProgressRecord>(newer);
  record.set_paused(schedule.paused);
  if (schedule.next != kNever) record.set_next_time(schedule.next);
  record.set_last_tick(schedule.last_tick);
  record.set_last_task_id(schedule.last_task.value());
  record.set_fired_total(schedule.fired_total);
  record.set_skipped_total(schedule.skipped_total);
  record.set_missed_total(schedule.missed_total);
  record.set_failed_total(schedule.failed_total);
  record.set_error(schedule.error);
  record.set_error_time(schedule.error_time);
  record.set_declarer_session(schedule.declarer.value());
  record.set_suspended(schedule.suspended);
  record.clear_runs();
  for (const ScheduleRun& run : schedule.runs) {
    records::ScheduleProgressRecord::Run* out = record.add_runs();
    out->set_task_id(run.task.value());
    out->set_tick(run.tick);
    out->set_state(static_cast<uint32_t>(run.state));
    out->set_failed_attempts(run.failed_attempts);
    out->set_has_died(run.has_died);
    out->set_resolved(run.resolved);
    out->set_error(run.error);
  }
  record.clear_manual_runs();
  for (const ManualRun& run : schedule.manual_runs) {
    records::ScheduleProgressRecord::ManualRun* out = record.add_manual_runs();
    out->set_request(run.request);
    out->set_task_id(run.task.value());
  }
  return record;
}

void ReadRecord(const records::ScheduleRecord& record, ScheduleView* schedule) {
  ScheduleDefinition definition;
  definition.times.cron = record.cron();
  definition.times.time_zone = record.time_zone();
  definition.times.interval = record.interval();
  definition.times.start = record.start_time();
  if (record.has_end_time()) definition.times.end = record.end_time();
  definition.task = ReadTask(record.task());
  definition.start_within = record.start_within();
  definition.catch_up = static_cast<CatchUp>(record.catch_up());
  definition.overlap = static_cast<Overlap>(record.overlap());
  definition.note = record.note();
  schedule->definition = std::make_shared<const ScheduleDefinition>(std::move(definition));
  schedule->anchor = record.anchor();
  schedule->create_time = record.create_time();
  schedule->update_time = record.update_time();
}

void ReadRecord(const records::ScheduleProgressRecord& record, ScheduleView* schedule) {
  schedule->paused = record.paused();
  schedule->next = record.has_next_time() ? record.next_time() : kNever;
  schedule->last_tick = record.last_tick();
  schedule->last_task = TaskId(record.last_task_id());
  schedule->fired_total = record.fired_total();
  schedule->skipped_total = record.skipped_total();
  schedule->missed_total = record.missed_total();
  schedule->failed_total = record.failed_total();
  schedule->error = record.error();
  schedule->error_time = record.error_time();
  schedule->declarer = SessionNumber(record.declarer_session());
  schedule->suspended = record.suspended();
  for (const records::ScheduleProgressRecord::Run& run : record.runs()) {
    schedule->runs.push_back({.task = TaskId(run.task_id()),
                              .tick = run.tick(),
                              .state = static_cast<State>(run.state()),
                              .failed_attempts = run.failed_attempts(),
                              .has_died = run.has_died(),
                              .resolved = run.resolved(),
                              .error = run.error()});
  }
  for (const records::ScheduleProgressRecord::ManualRun& run : record.manual_runs()) {
    schedule->manual_runs.push_back({run.request(), TaskId(run.task_id())});
  }
}

records::ThrottleRecord ToRecord(const ThrottleView& throttle, ThrottleId id, const std::string& newer) {
  const ThrottleDefinition& definition = throttle.definition;
  records::ThrottleRecord record = StartFrom<records::ThrottleRecord>(newer);
  record.set_id(id.value());
  record.mutable_queues()->Assign(definition.queues.begin(), definition.queues.end());
  record.mutable_types()->Assign(definition.types.begin(), definition.types.end());
  record.mutable_groups()->Assign(definition.groups.begin(), definition.groups.end());
  record.mutable_keys()->Assign(definition.keys.begin(), definition.keys.end());
  // A version that knows neither groups nor keys would hold everybody back: to it such a throttle is per nothing that
  // it knows, and counts nothing.
  const bool of_parts = !definition.groups.empty() || !definition.keys.empty();
  record.set_per(of_parts ? 0 : static_cast<uint32_t>(definition.per));
  record.set_per_of_parts(of_parts ? static_cast<uint32_t>(definition.per) : 0);
  record.set_max_running(definition.max_running);
  record.set_rate_tasks(definition.rate.tasks);
  record.set_rate_period(definition.rate.period);
  record.set_rate_burst(definition.rate.burst);
  record.set_unit(definition.unit);
  if (const auto& settings = definition.circuit_breaker) {
    records::ThrottleRecord::Breaker* stored = record.mutable_breaker();
    stored->set_failure_percent(settings->failure_percent);
    stored->set_window(settings->window);
    stored->set_open_for(settings->open_for);
    stored->set_max_open_for(settings->max_open_for);
    stored->mutable_error_types()->Assign(settings->error_types.begin(), settings->error_types.end());
  } else {
    record.clear_breaker();
  }
  record.set_note(definition.note);
  record.set_create_time(throttle.create_time);
  record.set_update_time(throttle.update_time);
  return record;
}

void ReadRecord(const records::ThrottleRecord& record, ThrottleView* throttle) {
  ThrottleDefinition& definition = throttle->definition;
  definition.queues.assign(record.queues().begin(), record.queues().end());
  definition.types.assign(record.types().begin(), record.types().end());
  definition.groups.assign(record.groups().begin(), record.groups().end());
  definition.keys.assign(record.keys().begin(), record.keys().end());
  definition.per = static_cast<ThrottlePer>(record.per() != 0 ? record.per() : record.per_of_parts());
  definition.max_running = record.max_running();
  definition.unit = record.unit();
  definition.rate = {record.rate_tasks(), record.rate_period(), record.rate_burst()};
  if (record.has_breaker()) {
    const records::ThrottleRecord::Breaker& stored = record.breaker();
    definition.circuit_breaker =
        breaker::Settings{stored.failure_percent(), stored.window(), stored.open_for(), stored.max_open_for()};
    definition.circuit_breaker->error_types.assign(stored.error_types().begin(), stored.error_types().end());
  }
  definition.note = record.note();
  throttle->create_time = record.create_time();
  throttle->update_time = record.update_time();
}

}  // namespace penstock::broker
