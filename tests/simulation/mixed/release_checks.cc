#include "tests/simulation/mixed/release_checks.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "broker/core/recovery/rebuild.h"
#include "broker/storage/envelope.h"
#include "broker/storage/keys.h"
#include "broker/storage/memory_store.h"
#include "common/coding.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "tests/support/recount.h"

namespace penstock::broker::mixed {
namespace {

class LossReporter final : public RebuildListener {
 public:
  explicit LossReporter(Context& context) : context_(context) {}
  void OnSaved(const SavedTask& /*task*/) override {}
  void OnLost(const LostTask& task) override { context_.Expect(false, "rebuild", task.task, task.why); }

 private:
  Context& context_;
};

void NoteParent(Context& context, TaskId task, const v1::TaskSpec& spec) {
  if (spec.has_parent()) context.ledger.pins.SetParent(task, TaskId::Parse(spec.parent().task_id()).value());
}

void CheckPin(Context& context, TaskId id, const CensusTask& task) {
  NoteParent(context, id, task.spec);
  const auto& steps = task.journal.steps();
  // No response shows a handled failure to the run that reports it.
  const bool started = std::any_of(steps.begin(), steps.end(), [](const auto& step) { return step.handled(); });
  const std::set<std::string> possible = context.ledger.pins.Possible(id, context.now(), started);
  if (possible.contains(task.record.release())) return;
  context.Expect(false, "release", id, fmt::format("it is pinned to '{}', not to {}", task.record.release(), possible));
}

}  // namespace

void CheckDelivery(Context& context, const Delivery& delivery, const WorkerProcess& worker, Time since) {
  const TaskId task = delivery.task;
  v1::TaskSpec spec;
  context.Expect(spec.ParseFromString(std::string(delivery.spec)), "delivery", task, "its spec is corrupt");
  NoteParent(context, task, spec);
  const std::set<std::string> possible = context.ledger.pins.Possible(task, since);
  if (worker.retiring) context.Count("task delivered to a retiring worker");
  if (!possible.contains("")) context.Count("pinned task delivered");
  if (possible.contains(worker.release) || (possible.contains("") && !worker.retiring)) return;
  context.Expect(false, "release", task,
                 fmt::format("it is pinned to {}, but went to a {}worker of '{}'", possible,
                             worker.retiring ? "retiring " : "", worker.release));
}

void CheckReleases(Context& context, const Census& census, const StoreReader& store) {
  const Keys keys(context.world.config().core.partition);
  std::map<std::string, int64_t> surplus;  // by key: the stored count minus the tasks
  for (const auto& [id, task] : census.tasks) {
    const records::TaskRecord& record = task.record;
    if (task.state == State::kCompleted || task.state == State::kCancelled) {
      context.Expect(record.release().empty(), "release", id, "it is pinned although it has ended");
      continue;
    }
    if (!task.spec.has_workflow()) CheckPin(context, id, task);
    if (task.state == State::kDead || record.release().empty()) continue;
    --surplus[keys.PinnedCount(QueueId(record.queue_id()), record.release())];
  }
  const auto add = [&](std::string_view key, std::string_view value) {
    surplus[std::string(key)] += static_cast<int64_t>(Decoder(OpenValue(key, value).value()).Varint());
    return true;
  };
  context.Expect(store.Scan(Family::kMeta, keys.First('y'), keys.Past('y'), add).ok(), "release", TaskId(),
                 "the counts are unreadable");
  // A census omits purged tasks, which count until the janitor has removed them.
  for (const auto& [key, difference] : surplus) {
    context.Expect(difference == 0 || (difference > 0 && context.ledger.purged), "release", TaskId(),
                   "the count of a release differs from its tasks");
  }
}

void CheckReleasesAfterRebuild(Context& context) {
  SimWorld& world = context.world;
  const CoreOptions& options = world.config().core;
  MemoryStore rebuilt;
  LossReporter reporter(context);
  const auto report = RebuildStore(options, world.broker().store(), world.broker().WallNow(), &rebuilt, &reporter);
  if (!report.ok()) return world.OnProblem("rebuild", report.status().ToString());
  if (std::string problems = Recount(options, rebuilt); !problems.empty()) {
    return world.OnProblem("rebuild", std::move(problems));
  }
  const auto census = TakeCensus(options, rebuilt);
  if (!census.ok()) return world.OnProblem("rebuild", census.status().ToString());
  CheckReleases(context, *census, rebuilt);
  context.Count("releases checked after a rebuild");
}

}  // namespace penstock::broker::mixed
