#include "tests/simulation/resilience/workload.h"

#include <memory>
#include <utility>
#include <vector>

#include "broker/api/tasks/convert.h"
#include "broker/engine/door.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::resilience {
namespace {

constexpr const char* kTenants[] = {"acme", "initech"};
constexpr char kThrottle[] = "downstream";
// No fault delays a command this long, so a call that has timed out cannot take effect later.
constexpr Span kCallTimeout = kMinute;

}  // namespace

Workload::Workload(SimWorld& world)
    : world_(world), loop_(world.loop()), random_(~world.config().seed * 11), period_(world.config().span / 15) {
  for (const char* name : kTenants) {
    tenants_.emplace(name, Tenant{CircuitOracle(world, period_), CacheOracle(world, period_), random_.OneIn(2)});
  }
}

void Workload::Call(Command command, std::function<void(const Reply*)> done) {
  world_.Call(std::move(command), 200, kCallTimeout,
              [this, done = std::move(done)](const absl::Status& status, const Reply* reply) {
                if (PhaseOf(status) == histcheck::Phase::kFail && !IsMailboxFull(status)) {
                  world_.OnProblem("resilience", status.ToString());
                }
                done(status.ok() ? reply : nullptr);
              });
}

void Workload::Start() {
  auto change = std::make_shared<ThrottleChange>();
  change->queues.emplace().emplace_back(kQueue);
  change->per = ThrottlePer::kGroup;
  change->circuit_breaker = breaker::Settings{.window = 1, .open_for = period_, .max_open_for = 2 * period_};
  world_.Call(ThrottleCommand{Ticket(), ThrottleVerb::kCreate, kThrottle, change}, 200, kSecond,
              [this](const absl::Status& status, const Reply*) {
                if (status.ok() || absl::IsAlreadyExists(status)) return Tick();
                if (!world_.quiet()) loop_.After(200 * kMilli, [this] { Start(); });
              });
}

void Workload::Tick() {
  if (world_.drained()) return;
  world_.quiet() ? Poll() : Act();
  loop_.After(world_.quiet() ? kSecond : random_.Between(1, period_ / 8), [this] { Tick(); });
}

void Workload::Act() {
  const std::string tenant = random_.Pick(kTenants);
  const uint64_t action = random_.Below(100);
  if (action < 45) return Poll();
  if (action < 90) return Enqueue(tenant, /*cached=*/action < 80);
  if (action < 96) return Invalidate(tenant, /*all=*/action < 92);
  if (action < 97) return ResetCircuit(tenant);
  tenants_.at(tenant).down = random_.OneIn(2);
}

void Workload::Enqueue(const std::string& tenant, bool cached) {
  v1::EnqueueRequest request;
  v1::TaskSpec& spec = *request.mutable_task();
  spec.set_queue(kQueue);
  spec.set_type("report");
  spec.set_group(tenant);
  spec.mutable_retry_policy()->set_max_attempts(1'000);
  if (cached) {
    spec.mutable_cache()->set_key(tenant);
    SetDuration(period_, spec.mutable_cache()->mutable_ttl());
    SetDuration(period_, spec.mutable_cache()->mutable_stale_while_revalidate());
  }
  Call(ToCommand(request, ApiLimits(), world_.clock().truth()).value().command,
       [this, tenant, cached, sent = loop_.now()](const Reply* reply) {
         if (reply == nullptr || !cached) return;
         const auto& enqueued = std::get<EnqueueReply>(reply->value);
         tenants_.at(tenant).cache.OnLookup(sent, enqueued.results.at(0).task, enqueued.cache_lookups.at(0));
       });
}

void Workload::Invalidate(const std::string& tenant, bool all) {
  std::vector<CacheOracle*> oracles;
  for (auto& [name, state] : tenants_) {
    if (all || name == tenant) oracles.push_back(&state.cache);
  }
  for (CacheOracle* oracle : oracles) oracle->BeginInvalidation();
  result_cache::InvalidateCommand command;
  command.queue = kQueue;
  if (!all) command.key = tenant;
  Call(std::move(command), [oracles, sent = loop_.now()](const Reply* reply) {
    for (CacheOracle* oracle : oracles) oracle->EndInvalidation(sent, reply != nullptr);
  });
}

void Workload::ResetCircuit(const std::string& tenant) {
  ThrottleCommand command{Ticket(), ThrottleVerb::kReset, kThrottle, nullptr};
  command.scope = tenant;
  tenants_.at(tenant).circuit.interference().Begin();
  Call(std::move(command),
       [this, tenant](const Reply*) { tenants_.at(tenant).circuit.interference().End(loop_.now()); });
}

void Workload::Poll() {
  pull::PollCommand poll;
  poll.poller.worker_name = "poller";
  poll.poller.queues.emplace_back(kQueue);
  poll.max_tasks = 4;
  poll.duration = period_;
  Call(std::move(poll), [this, sent = loop_.now()](const Reply* reply) {
    if (reply == nullptr) return;
    for (const pull::LeasedTask& leased : std::get<pull::PollReply>(reply->value).tasks) {
      const Delivery& delivery = leased.delivery;
      v1::TaskSpec spec;
      if (!spec.ParseFromString(std::string(delivery.spec))) return world_.OnProblem("resilience", "a spec is corrupt");
      const LeasedRun run{.task = delivery.task,
                          .token = delivery.token,
                          .tenant = spec.group(),
                          .cached = spec.has_cache(),
                          .attempts_left = delivery.max_attempts - delivery.attempt,
                          .polled = sent,
                          .received = loop_.now()};
      tenants_.at(run.tenant).circuit.OnLeased(run);
      loop_.After(world_.quiet() ? 0 : random_.About(period_ / 8), [this, run] { Finish(run); });
    }
  });
}

void Workload::Finish(const LeasedRun& run) {
  Tenant* const tenant = &tenants_.at(run.tenant);
  const bool fails = tenant->down && !world_.quiet();
  const OutcomeKind kind = fails               ? OutcomeKind::kFailed
                           : random_.OneIn(10) ? OutcomeKind::kRejected
                                               : OutcomeKind::kCompleted;
  const auto result = std::make_shared<std::string>(run.task.ToString());
  pull::ReportCommand report;
  report.queue = kQueue;
  report.input = std::make_shared<SessionInput>();
  report.input->keepalive = result;
  TaskOutcome& outcome = report.input->outcomes.emplace_back();
  outcome.task = run.task;
  outcome.token = run.token;
  outcome.kind = kind;
  outcome.result = *result;
  outcome.delay = 0;

  if (!fails) tenant->circuit.interference().Begin();
  if (run.cached) tenant->cache.OnOutcomeSent(run.task, kind);
  Call(std::move(report), [this, tenant, run, kind, fails](const Reply* reply) {
    if (!fails) tenant->circuit.interference().End(loop_.now());
    if (reply == nullptr || !std::get<pull::ReportReply>(reply->value).refusals.empty()) return;
    if (fails) tenant->circuit.OnFailureAccepted(run);
    if (run.cached && kind == OutcomeKind::kCompleted) tenant->cache.OnCompletionAccepted(run.task);
  });
}

}  // namespace penstock::broker::resilience
