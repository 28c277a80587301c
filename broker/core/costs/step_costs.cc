// The part of Ledger that counts the costs of steps. README.md states the rules.

#include <algorithm>
#include <utility>

#include "broker/core/costs/ledger.h"
#include "broker/core/costs/messages.h"
#include "broker/core/dispatch/meters.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::costs {
namespace {

// The time that the dispatcher gets to start a waiting task, before the steps that have yielded to it reserve.
constexpr Span kYieldMargin = kSecond / 10;

void MarkCountedSteps(CoreState& state, const ThrottleRule& rule, TypeId type) {
  if (rule.HasCountedSteps(state, type)) return;
  MeterTimes times = state.TimesOf(rule.StepsKey(type));
  times.average.Add(0);  // a meter with an average is never pruned
  state.SetTimes(rule.StepsKey(type), std::move(times));
}

// Whether the task has its own cost in a unit that the step lacks, and that other steps of its type have used.
bool WouldEscapeLimit(CoreState& state, Meters& meters, const Lease& lease, const Amounts& amounts) {
  const TaskPlace place = Meters::PlaceOf(state, lease);
  const std::string& declared = state.FindRunCosts(lease.task)->declared;
  for (const auto& [rule, key] : meters.UnitMetersOf(place)) {
    if (amounts.contains(rule->unit) || !rule->HasCountedSteps(state, place.type)) continue;
    if (FindNamedCost(declared, rule->unit).value_or(0) > 0) return true;
  }
  return false;
}

}  // namespace

std::vector<Ledger::StepMeter> Ledger::MetersOfStep(const Lease& lease, const Amounts& amounts) {
  std::vector<StepMeter> found;
  for (const auto& [rule, key] : meters_.UnitMetersOf(Meters::PlaceOf(context_.state, lease))) {
    const auto amount = amounts.find(rule->unit);
    if (amount != amounts.end() && rule->is_unit_rate()) found.push_back({rule, key, amount->second});
  }
  return found;
}

absl::Status Ledger::CheckStep(const Lease& lease, const Amounts& amounts) {
  for (const StepMeter& meter : MetersOfStep(lease, amounts)) {
    if (meter.amount <= meter.rule->capacity()) continue;
    v1::TaskSpec spec;
    (*spec.mutable_named_costs())[meter.rule->unit] = meter.amount;
    const std::string named = spec.SerializeAsString();
    return absl::InvalidArgumentError("the step cannot start, because " +
                                      DescribeOversizedCost(*meter.rule, {1, named}));
  }
  return absl::OkStatus();
}

void Ledger::RefundAssumedCost(Lease* lease, const StepMeter& meter) {
  const RunCosts* known = context_.state.FindRunCosts(lease->task);
  if (known == nullptr || FindNamedCost(known->declared, meter.rule->unit)) return;
  RunCosts run = *known;
  Charge& charge = run.charges[meter.rule->id];
  const uint64_t unused = charge.total() - charge.reported.value_or(0);
  if (unused == 0) return;
  charge.reserved -= unused;
  NoteRefill(meter.key);
  const int64_t refill = refund_limits_.TakeRefund(meter.key, lease->token, meter.rule->bucket.TimeFor(unused));
  meters_.Refund(*meter.rule, meter.key, run.reserved_at, unused, refill);
  context_.state.SetRunCosts(lease, std::move(run));
}

std::optional<StepTurn> Ledger::ReserveStep(Lease* lease, const Amounts& amounts, bool may_yield) {
  const std::vector<StepMeter> counting = MetersOfStep(*lease, amounts);
  if (counting.empty()) return std::nullopt;
  // This makes the lease metered, so that EndLease follows.
  if (context_.state.FindRunCosts(lease->task) == nullptr) context_.state.SetRunCosts(lease, CostsOf(*lease));
  step_charges_.try_emplace(lease->token);
  if (!HasStepCosts(lease->type) && !WouldEscapeLimit(context_.state, meters_, *lease, amounts)) {
    lifecycle_.NoteStepCosts(lease);
  }
  const Time now = context_.now.wall;
  Time tasks_turn = 0;
  for (const StepMeter& meter : counting) {
    MarkCountedSteps(context_.state, *meter.rule, context_.state.BaseType(lease->type));
    RefundAssumedCost(lease, meter);
    tasks_turn = std::max(tasks_turn, meters_.TurnOfWaitingTasks(*meter.rule, meter.key));
  }
  if (may_yield && tasks_turn > now) return StepTurn{tasks_turn + kYieldMargin, false};
  StepTurn turn{now};
  for (const StepMeter& meter : counting) {
    turn.time = std::max(turn.time, meters_.Reserve(*meter.rule, meter.key, meter.amount));
  }
  return turn;
}

void Ledger::BeginStep(Lease* lease, uint32_t step, const Amounts& amounts, Time reserved_for) {
  if (context_.state.FindRunCosts(lease->task) == nullptr) context_.state.SetRunCosts(lease, CostsOf(*lease));
  std::vector<StepCharge>& charges = step_charges_[lease->token];
  ForgetSteps(&charges, [](const StepCharge& charge) { return charge.ended; });
  for (const StepMeter& meter : MetersOfStep(*lease, amounts)) {
    const RefundLimits::Run layer = refund_limits_.NewStep();
    NoteRefill(meter.key);
    refund_limits_.AddRun(meter.key, layer, DeficitOf(meter.key));
    charges.push_back({step, meter.key, layer, reserved_for, meter.amount});
  }
}

void Ledger::EndStep(const Lease& lease, uint32_t step) {
  const auto found = step_charges_.find(lease.token);
  if (found == step_charges_.end()) return;
  for (StepCharge& charge : found->second) charge.ended = charge.ended || charge.step == step;
  SettleSteps(lease, /*run_ended=*/false);
}

uint64_t Ledger::CoverBySteps(const Lease& lease, const MeterKey& key, uint64_t amount) {
  const auto found = step_charges_.find(lease.token);
  if (found == step_charges_.end()) return 0;
  uint64_t covered = 0;
  for (StepCharge& charge : found->second) {
    if (charge.key != key) continue;
    const uint64_t part = std::min(charge.unused, amount - covered);
    charge.unused -= part;
    charge.reported = true;
    covered += part;
  }
  return covered;
}

void Ledger::SettleSteps(const Lease& lease, bool run_ended) {
  const auto found = step_charges_.find(lease.token);
  if (found == step_charges_.end()) return;
  const auto is_settled = [run_ended](const StepCharge& charge) {
    return charge.reported && (charge.ended || run_ended);
  };
  for (const StepCharge& charge : found->second) {
    const ThrottleRule* rule = meters_.rules().Find(charge.key.throttle);
    if (!is_settled(charge) || charge.unused == 0 || rule == nullptr || !rule->is_unit_rate()) continue;
    NoteRefill(charge.key);
    const int64_t refill = refund_limits_.TakeRefund(charge.key, charge.layer, rule->bucket.TimeFor(charge.unused));
    meters_.Refund(*rule, charge.key, charge.reserved_for, charge.unused, refill);
  }
  ForgetSteps(&found->second, is_settled);
}

void Ledger::ForgetSteps(std::vector<StepCharge>* charges, absl::FunctionRef<bool(const StepCharge&)> matches) {
  for (const StepCharge& charge : *charges) {
    if (matches(charge)) refund_limits_.RemoveRun(charge.layer);
  }
  std::erase_if(*charges, matches);
}

}  // namespace penstock::broker::costs
