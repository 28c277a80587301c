#include "broker/core/costs/ledger.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "broker/core/costs/messages.h"
#include "broker/core/dispatch/meters.h"
#include "broker/storage/named_costs.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::costs {
namespace {

// The refill has replaced an old reservation. If many long runs ended together, full refunds would admit many bursts.
uint64_t DiscountLateRefund(const Bucket& bucket, uint64_t unused, Span run_time) {
  const Span fill_time = bucket.TimeFor(bucket.burst) / 1'000;
  return run_time <= fill_time ? unused : static_cast<uint64_t>(__int128_t{unused} * fill_time / run_time);
}

}  // namespace

void Ledger::BeginRun(Lease* lease, const TaskPlace& place, std::string_view spec, bool woken) {
  const Meters::UnitMeters counting = meters_.UnitMetersOf(place);
  if (counting.empty()) return;
  RunCosts run{ExtractNamedCosts(spec), woken};
  for (const auto& [rule, key] : counting) {
    if (!FindNamedCost(run.declared, rule->unit)) WarnOfMissingCost(context_, *rule, place, run.declared);
    if (rule->bucket.interval > 0) run.charges[rule->id].reserved = rule->AmountOf({.named = run.declared});
  }
  context_.state.SetRunCosts(lease, std::move(run));
}

RunCosts Ledger::CostsOf(const Lease& lease) {
  if (const RunCosts* known = context_.state.FindRunCosts(lease.task)) return *known;
  const auto task = lifecycle_.Load(lease.task);
  if (!task.ok()) context_.Unreadable(task.status(), "task " + lease.task.ToString());
  return {task.ok() && task->block != nullptr ? ExtractNamedCosts(task->spec()) : ""};
}

absl::Status Ledger::Report(const ReportCommand& report) {
  Lease* lease = context_.state.FindLease(report.task);
  if (lease == nullptr || lease->token != report.token) {
    return absl::AbortedError("this worker no longer holds the lease of task " + report.task.ToString());
  }
  const TaskPlace place = Meters::PlaceOf(context_.state, *lease);
  const Meters::UnitMeters counting = meters_.UnitMetersOf(place);
  if (counting.empty()) return absl::OkStatus();
  RunCosts run = CostsOf(*lease);
  for (const auto& [unit, total] : report.totals) {
    bool known = FindNamedCost(run.declared, unit).has_value();
    for (const auto& [rule, key] : counting) {
      if (rule->unit != unit) continue;
      known = true;
      if (rule->bucket.interval == 0) continue;
      Charge& charge = run.charges[rule->id];
      if (total > charge.total()) meters_.ChargeExcess(*rule, key, total - charge.total());
      charge.reported = std::max(total, charge.reported.value_or(0));
    }
    if (!known) WarnOfUnknownUnit(context_, place, unit);
  }
  context_.state.SetRunCosts(lease, std::move(run));
  context_.Promise(*context_.state.FindQueue(lease->queue));
  return absl::OkStatus();
}

void Ledger::NoteStep(const ApplyStepCommand& step) {
  const RunCosts* run = context_.state.FindRunCosts(step.task);
  if (run == nullptr || !run->only_replays || (!step.request->has_run() && !step.request->has_start())) return;
  Lease* lease = context_.state.FindLease(step.task);
  if (lease->token == step.token) context_.state.SetRunCosts(lease, {run->declared, false, run->charges});
}

void Ledger::EndRun(const Lease& lease, const TaskOutcome& outcome) {
  const RunCosts* run = context_.state.FindRunCosts(lease.task);
  if (run == nullptr || lease.stuck) return;
  // Any other outcome may have interrupted a step's body before it was stored.
  const bool orderly = outcome.kind == OutcomeKind::kCompleted || outcome.steps != nullptr;
  const bool idle = !lease.started || (run->only_replays && orderly);
  for (const auto& [rule, key] : meters_.UnitMetersOf(Meters::PlaceOf(context_.state, lease))) {
    const auto found = run->charges.find(rule->id);
    if (found == run->charges.end()) continue;
    const Charge& charge = found->second;
    const uint64_t used = charge.reported.value_or(idle ? 0 : charge.reserved);
    if (used >= charge.reserved) continue;
    const Span run_time = context_.now.wall - lease.start_time;
    meters_.Refund(*rule, key, DiscountLateRefund(rule->bucket, charge.reserved - used, run_time));
  }
}

void Ledger::CancelRefunds(ThrottleId throttle, bool new_unit) {
  for (const auto& [task, run] : context_.state.run_costs()) {
    if (!run.charges.contains(throttle)) continue;
    RunCosts changed = run;
    Charge& charge = changed.charges[throttle];
    charge.reserved = 0;
    if (new_unit) charge.reported.reset();
    context_.state.SetRunCosts(context_.state.FindLease(task), std::move(changed));
  }
}

}  // namespace penstock::broker::costs
