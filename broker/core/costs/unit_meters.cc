// The parts of Meters that correct and explain throttles with a unit.

#include <algorithm>
#include <string>
#include <utility>

#include "broker/core/costs/messages.h"
#include "broker/core/dispatch/meters.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {

Meters::UnitMeters Meters::UnitMetersOf(const TaskPlace& place) {
  UnitMeters found;
  ForEachCounting(place, [&](const ThrottleRule& rule, const MeterKey& key) {
    if (!rule.unit.empty()) found.emplace_back(&rule, key);
    return true;
  });
  return found;
}

uint64_t Meters::AmountOf(const ThrottleRule& rule, const TaskCost& cost) const {
  if (rule.unit.empty()) return cost.plain;
  return rule.AmountOf(cost, std::min(context_.state.TimesOf({rule.id, 0}).average.value(), rule.capacity()));
}

void Meters::AddToAverage(const ThrottleRule& rule, uint64_t amount) {
  MeterTimes times = context_.state.TimesOf({rule.id, 0});
  times.average.Add(std::min(amount, rule.capacity()));
  context_.state.SetTimes({rule.id, 0}, std::move(times));
}

void Meters::ForgetAverage(ThrottleId throttle) {
  MeterTimes times = context_.state.TimesOf({throttle, 0});
  times.average = {};
  context_.state.SetTimes({throttle, 0}, std::move(times));
}

const ThrottleRule* Meters::FindExceeded(const TaskPlace& place, const TaskCost& cost,
                                         const records::TaskRecord* record) {
  if (record != nullptr && record->has_steps()) return nullptr;
  const ThrottleRule* exceeded = nullptr;
  ForEachCounting(place, [&](const ThrottleRule& rule, const MeterKey&) {
    if (rule.has_capacity() && rule.AmountOf(cost) > rule.capacity()) exceeded = &rule;
    return exceeded == nullptr;
  });
  return exceeded;
}

void Meters::ChargeExcess(const ThrottleRule& rule, const MeterKey& key, uint64_t amount) {
  ledger_.NoteRefill(key);
  MeterTimes times = context_.state.TimesOf(key);
  rule.Take(context_.now.wall, amount, &times);
  context_.state.SetTimes(key, std::move(times));
  if (Load& load = loads_[rule.id]; load.taken > 0) load.cost += amount;
}

Time Meters::Reserve(const ThrottleRule& rule, const MeterKey& key, uint64_t amount) {
  const Time now = context_.now.wall;
  ledger_.NoteRefill(key);
  MeterTimes times = context_.state.TimesOf(key);
  if (times == MeterTimes()) context_.state.PruneTimes(now);
  const Time start = std::max(rule.AvailableAt(times, amount), now);
  times.full = rule.bucket.Take(times.full, now, amount);
  rule.window.Reserve(now, start, amount, &times.window);
  context_.state.SetTimes(key, std::move(times));
  if (Load& load = loads_[rule.id]; load.taken > 0) load.cost += amount;
  return start;
}

Time Meters::TurnOfWaitingTasks(const ThrottleRule& rule, const MeterKey& key) {
  const Meter* meter = Find(key);
  if (meter == nullptr || meter->waiting.empty()) return 0;
  return rule.AvailableAt(context_.state.TimesOf(key), std::max(meter->need, meter->claimed));
}

MeterVerdict Meters::JudgeWithoutRate(const ThrottleRule& rule, const MeterKey& key) {
  const MeterVerdict verdict = Judge(rule, key, 1);
  return verdict.state == MeterState::kRate ? MeterVerdict() : verdict;
}

void Meters::Refund(const ThrottleRule& rule, const MeterKey& key, Time reserved_at, uint64_t unused, int64_t refill) {
  Load& load = loads_[key.throttle];
  load.cost -= std::min(load.cost, unused);
  MeterTimes times = context_.state.TimesOf(key);
  times.full -= refill;
  rule.window.Refund(reserved_at, context_.now.wall, unused, &times.window);
  context_.state.SetTimes(key, std::move(times));
  if (Meter* meter = Find(key)) NoteOpening(key, *meter);
}

void Meters::SeedAverageCost(const TaskPlace& place, absl::FunctionRef<std::optional<TaskId>()> sample) {
  for (const auto& [rule, key] : UnitMetersOf(place)) {
    Load& load = loads_[rule->id];
    if (load.taken > 0) continue;
    const std::optional<TaskId> id = sample();
    if (!id) return;
    const auto task = lifecycle_.Load(*id);
    if (!task.ok() || task->block == nullptr) return;  // its delivery reports the error
    load.taken = 1;
    load.cost = std::min(AmountOf(*rule, {.named = task->spec()}), rule->capacity());
  }
}

std::string Meters::ExplainUnits(const ThrottleRule& rule, const MeterVerdict& closed, uint64_t amount) {
  const Time now = context_.now.wall;
  const Meter* meter = Find(closed.key);
  std::string text = fmt::format("throttle {} is at its {}", rule.name, costs::DescribeLimit(rule));
  if (closed.opens > now) text += " for another " + penstock::FormatDuration(ToDuration(closed.opens - now));
  text += fmt::format(": the task needs {}, and ", amount);
  if (rule.max_running > 0) {
    text += fmt::format("running tasks use {}", meter == nullptr ? 0 : meter->running);
  } else if (const int64_t level = rule.Available(context_.state.TimesOf(closed.key), now); level < 0) {
    text += fmt::format("earlier tasks have left a debt of {}", -level);
  } else {
    text += fmt::format("the {} has {}", rule.window.period == 0 ? "bucket" : "current period", level);
  }
  if (meter != nullptr && !meter->claimant.empty() && (closed.by_claim || meter->claimed != amount)) {
    text += fmt::format("; a task ahead of it needs {}", meter->claimed);
  }
  return text;
}

}  // namespace penstock::broker
