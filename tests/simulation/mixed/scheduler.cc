#include "tests/simulation/mixed/scheduler.h"

#include <utility>

#include "broker/api/admin/convert_schedule.h"
#include "broker/storage/task_records.h"
#include "tests/simulation/mixed/specs.h"

namespace penstock::broker::mixed {
namespace {

constexpr char kScheduleName[] = "periodic";

}  // namespace

void Scheduler::Tick() {
  if (context_.world.quiet()) {
    // The delay outlasts every call in flight.
    return context_.After(15 * kSecond, [this] {
      context_.CallUntilAnswered(ScheduleCommand{Ticket(), ScheduleVerb::kDelete, kScheduleName, nullptr},
                                 [this](const Reply&) { finished_ = true; });
    });
  }
  context_.After(context_.random.About(3 * kSecond), [this] { Tick(); });
  v1::CreateScheduleRequest request;
  v1::Schedule& schedule = *request.mutable_schedule();
  schedule.set_name(kScheduleName);
  schedule.mutable_times()->mutable_interval()->set_seconds(10);
  *schedule.mutable_task() = DrawTask(context_.random);
  // A schedule cannot have some options, such as a delay.
  if (auto create = ToCommand(request, ApiLimits(), context_.world.clock().truth()); create.ok()) {
    context_.Call(std::move(create->command));
  }
  context_.Call(ScheduleCommand{Ticket(), ScheduleVerb::kRunNow, kScheduleName, nullptr}, [this](const Reply& reply) {
    if (const auto* run = std::get_if<ScheduleReply>(&reply.value)) context_.Saw(run->task);
  });
}

void CheckScheduleRuns(Context& context, const Census& census, const StoreReader& store) {
  const Keys keys(context.world.config().core.partition);
  const auto progress =
      GetRecord<records::ScheduleProgressRecord>(store, Family::kMeta, keys.ScheduleProgress(kScheduleName));
  if (absl::IsNotFound(progress.status())) return;
  for (const auto& run : progress.value().runs()) {
    const TaskId id(run.task_id());
    const auto state = static_cast<State>(run.state());
    const auto expect = [&](bool holds, const char* problem) { context.Expect(holds, "schedule", id, problem); };
    const CensusTask* task = census.Find(id);
    if (task == nullptr) {
      expect(IsFinal(state) || context.ledger.purged, "its run is unfinished, but the task is gone");
      expect(!context.ledger.erased.contains(id) || run.error().empty() || run.error() == "the task was deleted",
             "it was erased, but its run has an error");
      continue;
    }
    const State actual = IsDeadLetter(task->record, task->queue) ? State::kDead : task->state;
    expect(IsFinal(actual) ? state == actual : !IsFinal(state), "its run has another outcome");
    if (actual == State::kDead) context.Count("scheduled run died");
    if (actual == State::kCompleted) context.Count("scheduled run completed");
  }
}

}  // namespace penstock::broker::mixed
