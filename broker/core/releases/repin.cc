// The methods of Lifecycle that change the release of a task.

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "broker/core/releases/counts.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/model/release.h"
#include "common/status.h"

namespace penstock::broker {

void Lifecycle::SetStartedType(TypeId type, records::TaskRecord* record) {
  const bool counted = !IsFinal(static_cast<State>(record->state()));
  if (counted) releases::Count(context_, *record, releases::Change::kRemove);
  const TypeId before(record->type_id());
  record->set_type_id(WithStepCosts(WithIsolation(type, IsolationOf(before)), HasStepCosts(before)).value());
  record->set_release(std::string(releases::ReleaseOf(context_.state.TypeLabels(type))));
  if (counted) releases::Count(context_, *record, releases::Change::kAdd);
}

absl::StatusOr<Time> Lifecycle::Repin(StoredTask task, TypeId type, bool redrive) {
  const Time now = context_.now.wall;
  if (Lease* lease = context_.state.FindLease(task.id)) {
    records::TaskRecord record = RecordOf(*lease);
    MakeExceptional(lease, &record);
    SetStartedType(type, &record);
    PutRecord(task.id, record);
    return Time{0};
  }
  if (task.dead()) {
    SetStartedType(type, task.record.get());
    if (!redrive) {
      PutRecord(task.id, *task.record);
      return Time{0};
    }
    RETURN_IF_ERROR(Redrive(std::move(task)));
    return now;
  }
  if (!task.record) {
    ASSIGN_OR_RETURN(records::TaskRecord first, NewRecordWithTimer(task));
    task.record = std::make_unique<records::TaskRecord>(std::move(first));
  }
  RETURN_IF_ERROR(LeaveLane(task));
  records::TaskRecord record = *task.record;
  SetStartedType(type, &record);
  const bool replays = task.blocked() && record.has_stop() && !record.ending();
  const Time due = replays ? std::min(now, Time{record.run_time()}) : Time{record.run_time()};
  if (task.blocked()) {
    Lease lease = Borrow(task, record);
    Return(&lease, &task, std::move(record), due, TimerKind::kBlocked);
  } else {
    Requeue(task, static_cast<State>(record.state()), due, &record);
  }
  return due;
}

}  // namespace penstock::broker
