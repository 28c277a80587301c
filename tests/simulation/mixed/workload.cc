#include "tests/simulation/mixed/workload.h"

#include <cstdlib>
#include <memory>
#include <string>
#include <utility>

#include "fmt/format.h"
#include "tests/simulation/mixed/files.h"
#include "tests/simulation/mixed/invariants.h"
#include "tests/simulation/mixed/release_checks.h"
#include "tests/simulation/mixed/specs.h"
#include "tests/support/recount.h"

namespace penstock::broker::mixed {
namespace {

std::string Describe(const CensusTask& task) {
  records::TaskRecord record = task.record;
  record.clear_attempts();
  record.clear_slot();
  record.clear_input();
  record.clear_workflow_summary();
  std::string text = fmt::format(
      "{} spec {{{}}} record {{{}}} journal {{{}}}", v1::TaskState_Name(static_cast<v1::TaskState>(task.state)),
      task.spec.ShortDebugString(), record.ShortDebugString(), task.journal.ShortDebugString());
  for (const auto& attempt : task.attempts) {
    text += fmt::format(" attempt {{{} {} {}}}", attempt.worker(), attempt.outcome(), attempt.error_type());
  }
  return text;
}

void CheckQuotas(Context& context) {
  context.Call(StatusCommand(), [&context](const Reply& reply) {
    const auto* status = std::get_if<StatusReply>(&reply.value);
    if (status == nullptr) return;
    for (const quota::View& view : status->quotas) {
      uint64_t sum = 0;
      for (const QueueView& queue : status->queues) sum += view.quota.Covers(queue.name) ? queue.stored_bytes : 0;
      context.Expect(view.stored_bytes == sum, "quota", TaskId(), "its usage differs from that of its queues");
      if (view.rejected_total > 0) context.Count("quota exceeded: " + view.quota.name);
    }
  });
}

void PrintChanges(Span now, const Census& before, const Census& after) {
  for (const auto& [id, task] : after.tasks) {
    if (task.queue == kEvents || (before.Find(id) != nullptr && Describe(*before.Find(id)) == Describe(task))) continue;
    fmt::print("{} ms: {} {}\n", now / kMilli, id.ToString(), Describe(task));
  }
}

}  // namespace

SimConfig DrawWorld(uint64_t seed) {
  SimConfig config = DrawConfig(seed);
  uint64_t faults = 0;
  for (const Feature feature : {Feature::kLostMessages, Feature::kBrokerKills, Feature::kPowerLoss,
                                Feature::kCommitErrors, Feature::kDiskFull, Feature::kSlowDisk, Feature::kBrokerPauses,
                                Feature::kBrokerStops, Feature::kClockJumps, Feature::kSmallBlocks}) {
    faults |= uint64_t{1} << static_cast<int>(feature);
  }
  config.features &= faults;
  if (UsesReleases(seed)) config.features |= uint64_t{1} << static_cast<int>(Feature::kBulkJobs);
  config.producers = config.workers = 0;
  config.queues = 1;
  config.events = UINT64_MAX;
  config.span = 45 * kSecond;
  Derive(&config);
  SimRandom random(~seed * 17);
  config.core.reclaim_window = 5 * kSecond;
  if (random.OneIn(3)) config.core.workflow_budget = static_cast<int>(random.Between(1, 20));
  if (random.OneIn(3)) config.core.journal_cache_bytes = 1;
  if (random.OneIn(4)) config.error_detail.assign(1'100, 'e');  // attempts get records of their own
  if (random.OneIn(4)) {
    const auto inputs = std::make_shared<const quota::Inputs>(quota::Inputs{{
        {"all", {"*"}, static_cast<uint64_t>(random.Between(20'000, 200'000)), 0},
        {"team", {kOrders, kInbox, kFailed}, 0, static_cast<double>(random.Between(2, 8))},
    }});
    config.core.quota_inputs = [inputs] { return inputs; };
  }
  if (random.OneIn(3)) config.core.send_budget_bytes = size_t{64} << random.Below(5);
  if (random.OneIn(8)) {
    config.core.check_route = [](const RouteOwner& owner, const RoutePermissions& needed) {
      const bool revoked = owner.front().starts_with(kOrders) && needed.back().second == kFailed;
      return revoked ? absl::PermissionDeniedError("revoked") : absl::OkStatus();
    };
  }
  return config;
}

Workload::Workload(SimWorld& world) : context_(world), setup_(DrawSetup(context_.random)) { world.set_workload(this); }

void Workload::SetUp(size_t index) {
  if (index < setup_.size()) {
    return context_.CallUntilAnswered(setup_[index], [this, index](const Reply& reply) {
      if (reply.status.ok() || absl::IsAlreadyExists(reply.status)) return SetUp(index + 1);
      context_.world.OnProblem("setup", reply.status.ToString());
    });
  }
  producer_.Tick();
  scheduler_.Tick();
  operator_.Tick();
  for (StreamWorker& worker : workers_) worker.Tick();
  for (PullWorker& poller : pollers_) poller.Poll();
  if (UsesReleases(context_.world.config().seed)) {
    deployer_.Tick();
    retiring_worker_.Tick();
  }
  Tick();
}

void Workload::Tick() {
  context_.After(context_.world.quiet() ? 10 * kSecond : 2 * kSecond, [this] { Tick(); });
  if (context_.world.broker().up()) Check();
  if (context_.world.config().core.quota_inputs != nullptr) CheckQuotas(context_);
}

void Workload::Check() {
  SimWorld& world = context_.world;
  if (world.broker().at_rest()) {
    world.broker().Check();  // also compares throttle slots with those of a recovery
  } else if (std::string problems = Recount(world.config().core, world.broker().store()); !problems.empty()) {
    world.OnProblem("recount", std::move(problems));
  }
  auto census = TakeCensus(world.config().core, world.broker().store());
  if (!census.ok()) return world.OnProblem("census", census.status().ToString());
  if (std::getenv("PENSTOCK_TRACE") != nullptr) PrintChanges(world.loop().now(), census_, *census);
  census_ = *std::move(census);
  for (const auto& [id, task] : census_.tasks) {
    if (task.state != State::kDead) continue;
    context_.Count(v1::DeadReason_Name(static_cast<v1::DeadReason>(task.record.dead_reason())));
  }
  CheckInvariants(context_, census_);
  CheckFiles(context_, census_, world.broker().store());
  CheckScheduleRuns(context_, census_, world.broker().store());
  CheckReleases(context_, census_, world.broker().store());
  if (UsesReleases(world.config().seed) && context_.Misbehaves(15)) CheckReleasesAfterRebuild(context_);
}

void Workload::Finish() {
  if (census_.queues.empty()) return context_.world.OnProblem("liveness", "the workload never started");
  Check();
  for (const auto& [id, task] : census_.tasks) {
    if (!IsFinal(task.state)) context_.Expect(false, "liveness", id, "it never ended: " + Describe(task));
    if (task.state == State::kCompleted && !task.record.workflow_summary().empty())
      context_.Count("workflow completed");
    for (const auto& attempt : task.attempts) {
      context_.Expect(attempt.error_type() != "invalid outcome", "step", id, attempt.error_message());
      if (!attempt.error_type().empty()) context_.Count("error: " + attempt.error_type());
    }
  }
  context_.Expect(context_.world.drained(), "liveness", TaskId(), "the queues never emptied");
}

}  // namespace penstock::broker::mixed
