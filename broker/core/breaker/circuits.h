#ifndef PENSTOCK_BROKER_CORE_BREAKER_CIRCUITS_H_
#define PENSTOCK_BROKER_CORE_BREAKER_CIRCUITS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "broker/core/breaker/circuit.h"
#include "broker/core/dispatch/throttle_rules.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::breaker {

// The circuits of all throttles, one per meter. Meters owns this class and enforces its state. A circuit exists from
// its first failure, and has a record while it is not closed. Running probes are derived from the leases.
class Circuits {
 public:
  // Called when tasks that wait for a circuit may be able to start, or must wait until another time.
  using Notify = std::function<void(const MeterKey&)>;

  Circuits(CoreContext& context, Lifecycle& lifecycle, const ThrottleRules& rules, Notify notify)
      : context_(context), lifecycle_(lifecycle), rules_(rules), notify_(std::move(notify)) {}

  // REQUIRES: the rules are restored.
  absl::Status Restore(const StoreReader& store);

  bool empty() const { return tables_.empty(); }
  // Null: the circuit is closed and has no recent failures.
  const Circuit* Find(const MeterKey& key) const;

  void AddLease(const MeterKey& key, const Lease& lease);
  void RemoveLease(const MeterKey& key, TaskId task);
  // Before the throttle's leases are added again.
  void RemoveLeases(ThrottleId throttle);
  // Counts the outcome of an attempt. `error` is null for a success. REQUIRES: the rule has a breaker.
  RetryTerms Count(const ThrottleRule& rule, const MeterKey& key, const Lease& lease, const ErrorText* error);

  // Closes one circuit, or all without `scope`. Returns how many were not closed.
  uint64_t Reset(ThrottleId throttle, std::optional<uint64_t> scope);
  // Deletes the throttle's circuits, without notifications.
  void Remove(ThrottleId throttle);

  // Forgets a bounded number of idle circuits.
  void Expire();
  Time next_expiry() const { return next_expiry_; }

  struct Totals {
    uint64_t open = 0;    // including half-open circuits
    uint64_t opened = 0;  // since the core started
  };
  Totals TotalsOf(ThrottleId throttle) const;
  // Up to `max` circuits, starting with those that are not closed.
  std::vector<MeterKey> List(ThrottleId throttle, size_t max) const;
  // What a recovery must restore.
  std::string DebugState() const;

 private:
  // The circuits of one throttle, by MeterKey::scope.
  struct Table {
    std::map<uint64_t, Circuit> circuits;
    std::set<uint64_t> open;  // the circuits that have a record
    std::set<std::pair<Time, uint64_t>> by_expiry;
    uint64_t opened = 0;
  };

  Circuit* FindMutable(const MeterKey& key);
  Circuit* Add(const MeterKey& key);
  void Forget(const MeterKey& key, std::string_view reason);
  // Postpones the circuit's expiry.
  void Touch(const MeterKey& key, Circuit* circuit);
  void PutRecord(const MeterKey& key, const Circuit& circuit);
  // Logs that the circuit has closed. False: it had no record.
  bool DeleteRecord(const MeterKey& key, const Circuit& circuit, std::string_view reason);
  std::string ScopeName(ThrottlePer per, uint64_t scope, const Lease& lease);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  const ThrottleRules& rules_;
  const Notify notify_;
  std::map<ThrottleId, Table> tables_;
  FencingToken newest_token_;
  Time next_expiry_ = kNever;  // a lower bound
};

}  // namespace penstock::broker::breaker

#endif  // PENSTOCK_BROKER_CORE_BREAKER_CIRCUITS_H_
