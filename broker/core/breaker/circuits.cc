#include "broker/core/breaker/circuits.h"

#include <algorithm>

#include "broker/core/state/checkpoint.h"
#include "common/coding.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::breaker {
namespace {

constexpr Span kIdleTimeout = kHour;
constexpr size_t kCircuitsPerThrottle = 100'000;
constexpr int kExpiriesPerStep = 1'024;

bool CountsError(const Settings& settings, const ErrorText& error) {
  constexpr int kMaxBaseTypes = 32;
  const std::vector<std::string>& types = settings.error_types;
  const auto is_listed = [&](std::string_view type) {
    return std::find(types.begin(), types.end(), type) != types.end();
  };
  if (types.empty() || is_listed(error.type)) return true;
  if (error.reported == nullptr) return false;
  const auto& bases = error.reported->base_types();
  return std::any_of(bases.begin(), bases.begin() + std::min(bases.size(), kMaxBaseTypes), is_listed);
}

}  // namespace

const Circuit* Circuits::Find(const MeterKey& key) const {
  const auto table = tables_.find(key.throttle);
  if (table == tables_.end()) return nullptr;
  const auto found = table->second.circuits.find(key.scope);
  return found == table->second.circuits.end() ? nullptr : &found->second;
}

Circuit* Circuits::FindMutable(const MeterKey& key) { return const_cast<Circuit*>(Find(key)); }

// --- attempts ---

void Circuits::AddLease(const MeterKey& key, const Lease& lease) {
  newest_token_ = std::max(newest_token_, lease.token);
  Circuit* circuit = FindMutable(key);
  if (circuit == nullptr || circuit->closed() || lease.token <= circuit->fence) return;
  circuit->probes.push_back(lease.task);
}

void Circuits::RemoveLease(const MeterKey& key, TaskId task) {
  Circuit* circuit = FindMutable(key);
  if (circuit == nullptr || std::erase(circuit->probes, task) == 0) return;
  Touch(key, circuit);
  notify_(key);
}

void Circuits::RemoveLeases(ThrottleId throttle) {
  const auto table = tables_.find(throttle);
  if (table == tables_.end()) return;
  for (const uint64_t scope : table->second.open) table->second.circuits.at(scope).probes.clear();
}

RetryTerms Circuits::Count(const ThrottleRule& rule, const MeterKey& key, const Lease& lease, const ErrorText* error) {
  const bool failed = error != nullptr;
  if (failed && (lease.cancel_requested || !CountsError(*rule.circuit_breaker, *error))) return {};
  Circuit* circuit = FindMutable(key);
  if (circuit == nullptr && !failed) return {};
  if (circuit == nullptr) circuit = Add(key);
  if (failed && circuit->scope_name.empty()) circuit->scope_name = ScopeName(rule.per, key.scope, lease);

  const Circuit::Result result =
      circuit->Count(*rule.circuit_breaker, failed, lease.token, newest_token_, context_.now.wall);
  // Successes alone do not keep a closed circuit in memory.
  if (failed || result.change != Circuit::Change::kNone) Touch(key, circuit);
  switch (result.change) {
    case Circuit::Change::kNone:
      break;
    case Circuit::Change::kOpened:
      ++tables_.at(key.throttle).opened;
      context_.Fact(LogFact::Kind::kCircuitOpened,
                    FormatLogMessage("throttle={} scope={} open_for={} task={}", rule.name, circuit->scope_name,
                                     penstock::FormatDuration(ToDuration(circuit->open_for)), lease.task.ToString()));
      [[fallthrough]];
    case Circuit::Change::kProbeSucceeded:
      PutRecord(key, *circuit);
      break;
    case Circuit::Change::kClosed:
      DeleteRecord(key, *circuit, "recovered");
      break;
  }
  return result.retry;
}

std::string Circuits::ScopeName(ThrottlePer per, uint64_t scope, const Lease& lease) {
  if (per == ThrottlePer::kAll) return "";
  if (per == ThrottlePer::kQueue) return context_.state.FindQueue(lease.queue)->name;
  if (per == ThrottlePer::kType) return std::string(context_.state.TypeName(lease.type));
  const auto stored = lifecycle_.Load(lease.task);
  v1::TaskSpec spec;
  const absl::Status status =
      stored.ok() && stored->block != nullptr ? ParseRecord(stored->spec(), &spec) : stored.status();
  if (!status.ok()) context_.Unreadable(status, "task " + lease.task.ToString());
  const std::string& name = per == ThrottlePer::kGroup ? spec.group() : spec.key();
  // A task with a FIFO key counts in the group of the task that opened the key, which may not be its own.
  return NameHash(name) == scope ? name : std::string();
}

// --- lifetime ---

Circuit* Circuits::Add(const MeterKey& key) {
  Table& table = tables_[key.throttle];
  if (table.circuits.size() >= kCircuitsPerThrottle) Forget({key.throttle, table.by_expiry.begin()->second}, "evicted");
  return &table.circuits[key.scope];
}

void Circuits::Touch(const MeterKey& key, Circuit* circuit) {
  Table& table = tables_.at(key.throttle);
  table.by_expiry.erase(std::pair(circuit->expiry, key.scope));
  circuit->expiry = std::max(context_.now.wall, circuit->open_until) + kIdleTimeout;
  table.by_expiry.emplace(circuit->expiry, key.scope);
  next_expiry_ = std::min(next_expiry_, circuit->expiry);
}

void Circuits::Forget(const MeterKey& key, std::string_view reason) {
  Table& table = tables_.at(key.throttle);
  const Circuit& circuit = table.circuits.at(key.scope);
  DeleteRecord(key, circuit, reason);
  table.by_expiry.erase(std::pair(circuit.expiry, key.scope));
  table.circuits.erase(key.scope);
}

void Circuits::Expire() {
  int budget = kExpiriesPerStep;
  next_expiry_ = kNever;
  for (auto& [throttle, table] : tables_) {
    for (; budget > 0 && !table.by_expiry.empty() && table.by_expiry.begin()->first <= context_.now.wall; --budget) {
      const MeterKey key{throttle, table.by_expiry.begin()->second};
      Circuit& circuit = table.circuits.at(key.scope);
      circuit.probes.empty() ? Forget(key, "idle") : Touch(key, &circuit);
    }
    if (!table.by_expiry.empty()) next_expiry_ = std::min(next_expiry_, table.by_expiry.begin()->first);
  }
}

uint64_t Circuits::Reset(ThrottleId throttle, std::optional<uint64_t> scope) {
  std::map<uint64_t, Circuit>& circuits = tables_[throttle].circuits;
  const auto end = circuits.upper_bound(scope.value_or(UINT64_MAX));
  uint64_t closed = 0;
  for (auto next = circuits.lower_bound(scope.value_or(0)); next != end; ++next) {
    next->second.Close(newest_token_);
    if (DeleteRecord({throttle, next->first}, next->second, "reset")) ++closed;
  }
  return closed;
}

void Circuits::Remove(ThrottleId throttle) {
  const auto table = tables_.find(throttle);
  if (table == tables_.end()) return;
  for (const uint64_t scope : table->second.open) {
    context_.commit.Delete(Family::kMeta, context_.keys.Circuit(throttle.value(), scope));
  }
  tables_.erase(table);
}

// --- records ---

void Circuits::PutRecord(const MeterKey& key, const Circuit& circuit) {
  records::CircuitRecord record;
  record.set_open_until(circuit.open_until);
  record.set_open_for(circuit.open_for);
  record.set_successes(circuit.successes);
  record.set_fence(circuit.fence.value());
  record.set_scope_name(circuit.scope_name);
  context_.Put(Family::kMeta, context_.keys.Circuit(key.throttle.value(), key.scope), record);
  tables_.at(key.throttle).open.insert(key.scope);
  notify_(key);
}

bool Circuits::DeleteRecord(const MeterKey& key, const Circuit& circuit, std::string_view reason) {
  if (tables_.at(key.throttle).open.erase(key.scope) == 0) return false;
  context_.commit.Delete(Family::kMeta, context_.keys.Circuit(key.throttle.value(), key.scope));
  context_.Fact(
      LogFact::Kind::kCircuitClosed,
      FormatLogMessage("throttle={} scope={} reason={}", rules_.Find(key.throttle)->name, circuit.scope_name, reason));
  notify_(key);
  return true;
}

absl::Status Circuits::Restore(const StoreReader& store) {
  const auto load = [this](std::string_view stored_key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const auto record, OpenRecord<records::CircuitRecord>(stored_key, value));
    Decoder decoder(stored_key.substr(2));
    const ThrottleId throttle(decoder.Big64());
    const MeterKey key{throttle, decoder.Big64()};
    const ThrottleRule* rule = rules_.Find(throttle);
    if (rule == nullptr || !rule->circuit_breaker) {
      return absl::DataLossError(
          fmt::format("found a circuit of throttle number {}, which has no circuit breaker", throttle.value()));
    }
    Table& table = tables_[throttle];
    table.open.insert(key.scope);
    Circuit& circuit = table.circuits[key.scope];
    circuit.open_until = record.open_until();
    circuit.open_for = record.open_for();
    circuit.successes = record.successes();
    circuit.fence = FencingToken(record.fence());
    circuit.scope_name = record.scope_name();
    Touch(key, &circuit);
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kMeta, context_.keys.First('i'), context_.keys.Past('i'), load);
}

// --- views ---

Circuits::Totals Circuits::TotalsOf(ThrottleId throttle) const {
  const auto table = tables_.find(throttle);
  return table == tables_.end() ? Totals() : Totals{table->second.open.size(), table->second.opened};
}

std::vector<MeterKey> Circuits::List(ThrottleId throttle, size_t max) const {
  std::vector<MeterKey> keys;
  const auto table = tables_.find(throttle);
  if (table == tables_.end()) return keys;
  for (const uint64_t scope : table->second.open) {
    if (keys.size() == max) break;
    keys.push_back({throttle, scope});
  }
  for (const auto& [scope, circuit] : table->second.circuits) {
    if (keys.size() == max) break;
    if (circuit.closed()) keys.push_back({throttle, scope});
  }
  return keys;
}

std::string Circuits::DebugState() const {
  std::string out;
  for (const auto& [throttle, table] : tables_) {
    for (const uint64_t scope : table.open) {
      const Circuit& circuit = table.circuits.at(scope);
      out += fmt::format("circuit {}/{:016x} until={} for={} successes={} fence={} probes={}\n", throttle.value(),
                         scope, circuit.open_until, circuit.open_for, circuit.successes, circuit.fence.value(),
                         circuit.probes.size());
    }
  }
  return out;
}

}  // namespace penstock::broker::breaker
