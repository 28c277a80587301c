#include "broker/core/costs/ledger.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "broker/core/dispatch/meters.h"
#include "broker/storage/named_costs.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::costs {

int64_t Ledger::DeficitOf(const MeterKey& key) const {
  return std::max<int64_t>(context_.state.TimesOf(key).full - context_.now.wall * 1'000, 0);
}

std::string_view Ledger::SpentBy(TaskId task) const {
  const std::string* spent = spent_.Find(task);
  return spent == nullptr ? std::string_view() : *spent;
}

// The history of the buckets is lost, so this assumes that all of the refill has gone to each reservation.
void Ledger::Restore() {
  std::map<FencingToken, TaskId> tasks;
  for (const auto& [task, run] : context_.state.run_costs()) tasks[context_.state.FindLease(task)->token] = task;
  std::map<MeterKey, int64_t> deficits;
  for (const auto& [token, task] : tasks) {
    const Lease& lease = *context_.state.FindLease(task);
    const auto& charges = context_.state.FindRunCosts(task)->charges;
    const int64_t refill = (context_.now.wall - lease.start_time) * 1'000;
    for (const auto& [rule, key] : meters_.UnitMetersOf(Meters::PlaceOf(context_.state, lease))) {
      const auto charge = charges.find(rule->id);
      if (charge == charges.end()) continue;
      const int64_t left = std::max<int64_t>(rule->bucket.TimeFor(charge->second.reserved) - refill, 0);
      int64_t& deficit = deficits[key];
      deficit = std::min(deficit + left, DeficitOf(key));
      refund_limits_.AddRun(key, token, deficit);
    }
  }
}

void Ledger::BeginRun(Lease* lease, const TaskPlace& place, const TaskCost& cost, bool woken) {
  const Meters::UnitMeters counting = meters_.UnitMetersOf(place);
  if (counting.empty()) return;
  RunCosts run{ExtractNamedCosts(cost.named), woken, {}, context_.now.wall};
  if (!woken) spent_.Erase(lease->task);
  for (const auto& [rule, key] : counting) {
    const bool skips = rule->SkipsRun(context_.state, place);
    const uint64_t amount = skips ? 0 : meters_.AmountOf(*rule, cost);
    const bool is_declared = FindNamedCost(run.declared, rule->unit).has_value();
    if (is_declared && !woken && !skips) meters_.AddToAverage(*rule, amount);
    if (rule->bucket.interval > 0) {
      run.charges[rule->id].reserved = amount;
      refund_limits_.AddRun(key, lease->token, DeficitOf(key));
    } else if (!is_declared) {
      v1::TaskSpec assumed;
      (*assumed.mutable_named_costs())[rule->assumed_unit] = amount;
      run.declared += assumed.SerializeAsString();
    }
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
    for (const auto& [rule, key] : counting) {
      if (rule->unit != unit || rule->bucket.interval == 0) continue;
      Charge& charge = run.charges[rule->id];
      if (!charge.reported || total >= *charge.reported) {
        const uint64_t covered = CoverBySteps(*lease, key, total - charge.reported.value_or(0));
        if (covered > 0) charge.reserved = charge.total() + covered;
      }
      if (total > charge.total()) meters_.ChargeExcess(*rule, key, total - charge.total());
      charge.reported = std::max(total, charge.reported.value_or(0));
    }
  }
  context_.state.SetRunCosts(lease, std::move(run));
  SettleSteps(*lease, /*run_ended=*/false);
  context_.Promise(*context_.state.FindQueue(lease->queue));
  return absl::OkStatus();
}

void Ledger::NoteStep(const ApplyStepCommand& step) {
  const RunCosts* run = context_.state.FindRunCosts(step.task);
  if (run == nullptr || !run->only_replays || (!step.request->has_run() && !step.request->has_start())) return;
  Lease* lease = context_.state.FindLease(step.task);
  if (lease->token != step.token) return;
  context_.state.SetRunCosts(lease, {run->declared, false, run->charges, run->reserved_at});
}

void Ledger::EndRun(const Lease& lease, const TaskOutcome& outcome) {
  const RunCosts* run = context_.state.FindRunCosts(lease.task);
  if (run == nullptr || lease.stuck) return;
  SettleSteps(lease, /*run_ended=*/true);
  TaskPlace place = Meters::PlaceOf(context_.state, lease);
  place.step_costs = HasStepCosts(lease.type) || step_charges_.contains(lease.token);
  const bool suspends = outcome.steps != nullptr || outcome.stop == flows::StopReason::kMismatch;
  v1::TaskSpec totals;
  for (const auto& [rule, key] : meters_.UnitMetersOf(place)) {
    const auto found = run->charges.find(rule->id);
    if (found == run->charges.end()) continue;
    const Charge& charge = found->second;
    const std::optional<uint64_t> spent = FindNamedCost(SpentBy(lease.task), rule->unit);
    // The code after the last wait can work outside steps, so only a handler that reports is trusted there. Any other
    // outcome may have interrupted a step's body before it was stored.
    const bool trusted = suspends || (outcome.kind == OutcomeKind::kCompleted && spent.has_value());
    const bool idle = !lease.started || (run->only_replays && trusted);
    if (!charge.reported && !idle) continue;
    const uint64_t used = charge.reported.value_or(0);
    if (suspends && (charge.reported || spent)) (*totals.mutable_named_costs())[rule->unit] = spent.value_or(0) + used;
    const bool by_steps = rule->SkipsRun(context_.state, place);
    if (!suspends && !by_steps && (charge.reported || spent) && !FindNamedCost(run->declared, rule->unit)) {
      meters_.AddToAverage(*rule, spent.value_or(0) + used);
    }
    if (used >= charge.reserved) continue;
    const uint64_t unused = charge.reserved - used;
    NoteRefill(key);
    const int64_t refill = refund_limits_.TakeRefund(key, lease.token, rule->bucket.TimeFor(unused));
    meters_.Refund(*rule, key, run->reserved_at, unused, refill);
  }
  if (totals.named_costs().empty()) return spent_.Erase(lease.task);
  spent_.Set(lease.task, totals.SerializeAsString());
}

void Ledger::EndLease(const Lease& lease) {
  refund_limits_.RemoveRun(lease.token);
  if (const auto steps = step_charges_.extract(lease.token)) {
    ForgetSteps(&steps.mapped(), [](const StepCharge&) { return true; });
  }
}

void Ledger::CancelRefunds(ThrottleId throttle, bool new_unit) {
  for (auto& [token, charges] : step_charges_) {
    ForgetSteps(&charges, [throttle](const StepCharge& charge) { return charge.key.throttle == throttle; });
  }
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
