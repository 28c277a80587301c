#include "broker/core/quarantine/suspicion.h"

#include <algorithm>

#include "broker/model/isolation.h"

namespace penstock::broker::quarantine {
namespace {

// Most single losses are deploys and evictions.
constexpr uint32_t kLossesOfSuspect = 2;

}  // namespace

bool CountLoss(uint32_t max_crashes, records::TaskRecord* record) {
  const TypeId type(record->type_id());
  record->set_lost_runs(record->lost_runs() + 1);
  if (record->lost_runs() < kLossesOfSuspect) {
    EndIsolation(record);  // of a suspect that has stored a step in this run
    return false;
  }
  if (IsSuspect(type)) {
    // Only a run without neighbors proves that this task is the cause, even if max_crashes was lowered meanwhile.
    const uint32_t limit = IsolationOf(type) == Isolation::kAlone ? max_crashes : max_crashes - 1;
    record->set_crashes(std::min(record->crashes() + 1, limit));
  }
  if (record->crashes() >= max_crashes) return true;
  const Isolation next = record->crashes() + 1 == max_crashes ? Isolation::kAlone : Isolation::kSuspect;
  record->set_type_id(WithIsolation(type, next).value());
  return false;
}

void ClearSuspicion(records::TaskRecord* record) {
  record->clear_lost_runs();
  record->clear_crashes();
  EndIsolation(record);
}

void EndIsolation(records::TaskRecord* record) {
  record->set_type_id(WithoutIsolation(TypeId(record->type_id())).value());
}

}  // namespace penstock::broker::quarantine
