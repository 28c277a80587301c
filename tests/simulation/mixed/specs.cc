#include "tests/simulation/mixed/specs.h"

#include <memory>

#include "broker/api/fields.h"
#include "broker/model/throttle.h"
#include "broker/storage/payload_preview.h"
#include "fmt/format.h"

namespace penstock::broker::mixed {
namespace {

// A payload is a seed whose last digit is the number of levels of children that the task may have.
// Leading spaces make some payloads longer than their previews.
std::string DrawPayload(SimRandom& random, int levels) {
  const auto seed = random.Between(1, 99'999);
  return std::string(seed % 4 == 0 ? kPayloadPreviewBytes : 0, ' ') + std::to_string(seed * 10 + levels);
}

void DrawOptions(SimRandom& random, v1::TaskSpec* spec) {
  spec->set_queue(random.OneIn(2) ? kOrders : random.Pick(kWorkQueues));
  if (random.OneIn(2)) spec->set_group(random.Pick(kTenants));
  if (spec->group() == kTenants[0]) spec->add_tags("customer");
  if (random.OneIn(5)) spec->set_key(random.Pick(kOrderingKeys));
  if (random.OneIn(6)) spec->set_priority(static_cast<int>(random.Between(1, 3)));
  if (random.OneIn(6)) spec->set_keep_input(true);
  if (random.OneIn(6)) SetDuration(random.Between(1, 3) * kSecond, spec->mutable_delay());
  if (random.OneIn(6)) SetDuration(random.Between(1, 8) * kSecond, spec->mutable_life_timeout());
  if (random.OneIn(10)) SetDuration(random.Between(1, 3) * kSecond, spec->mutable_start_within());
  if (random.OneIn(3)) {
    (*spec->mutable_named_costs())["tokens"] =
        random.Below(random.OneIn(5) ? 2 * kTokensPerSecond : kTokensPerSecond / 8);
  }
  if (random.OneIn(6)) (*spec->mutable_named_costs())["gpus"] = random.Below(kMaxGpus + 1);
}

v1::TaskSpec DrawHandlerTask(SimRandom& random, int levels) {
  static constexpr const char* kTypes[] = {"plain", "plain", "durable", "callback"};
  v1::TaskSpec spec;
  DrawOptions(random, &spec);
  spec.set_type(random.OneIn(40) ? "poison" : random.Pick(kTypes));
  spec.set_payload(DrawPayload(random, levels));
  if (random.OneIn(4)) SetDuration(random.Between(1, 3) * kSecond, spec.mutable_run_timeout());
  if (random.OneIn(3)) spec.mutable_retry_policy()->set_max_attempts(static_cast<int>(random.Between(1, 2)));
  return spec;
}

// The API rejects a child that has the FIFO key of an enclosing graph.
void ClearKey(const std::string& key, v1::Workflow* workflow) {
  for (v1::WorkflowStep& step : *workflow->mutable_steps()) {
    if (step.has_task() && step.task().key() == key) step.mutable_task()->clear_key();
    if (step.task().has_workflow()) ClearKey(key, step.mutable_task()->mutable_workflow());
  }
}

v1::TaskSpec DrawChild(SimRandom& random, int levels) {
  if (levels == 0 || !random.OneIn(4)) return DrawHandlerTask(random, levels);
  v1::TaskSpec spec;
  DrawOptions(random, &spec);
  spec.set_payload(fmt::format("[{0}0,{0}10,{0}20]", random.Between(1, 9'999)));
  v1::Workflow& workflow = *spec.mutable_workflow();
  workflow.set_name("graph");
  workflow.set_fail_fast(random.OneIn(3));
  for (int64_t i = 0, steps = random.Between(1, 3); i < steps; ++i) {
    v1::WorkflowStep& step = *workflow.add_steps();
    step.set_name(fmt::format("s{}", i));
    step.set_allow_failure(random.OneIn(5));
    if (i > 0 && random.OneIn(2)) {
      step.add_depends_on(fmt::format("s{}", i - 1));
      step.set_when(static_cast<v1::WorkflowStep::When>(random.Below(4)));
    }
    switch (random.Below(6)) {
      case 0:
        step.set_signal(kSignal);
        if (random.OneIn(2)) SetDuration(2 * kSecond, step.mutable_timeout());
        break;
      case 1:
        SetDuration(random.About(kSecond), step.mutable_sleep());
        break;
      case 2:
        *step.mutable_task() = DrawHandlerTask(random, 0);
        step.mutable_task()->clear_payload();
        step.set_for_each("$input");
        step.set_max_failures(random.Below(2));
        break;
      default:
        *step.mutable_task() = DrawChild(random, levels - 1);
    }
    if (step.has_task()) step.add_files_from(step.depends_on().empty() ? "$input" : step.depends_on(0));
  }
  ClearKey(spec.key(), &workflow);
  return spec;
}

QueueCommand DrawQueue(SimRandom& random, const std::string& name) {
  QueueCommand create{Ticket(), QueueVerb::kCreate, name, {}};
  const uint32_t all =
      EventSettings::Bit(State::kCompleted) | EventSettings::Bit(State::kCancelled) | EventSettings::Bit(State::kDead);
  create.settings.events = EventSettings{.states = all, .include_result = true, .queue = kEvents};
  create.route_owner = {name + " owner"};
  create.settings.dead_blocks_key = random.OneIn(3);
  create.settings.max_crashes = random.Between(1, 2);
  // Too high to be reached, but it makes the queue count its bytes.
  if (random.OneIn(2)) create.settings.max_waiting_bytes = 1 << 30;
  if (name != kFailed) create.settings.dead_letter_queue = kFailed;
  if (name == kInbox || (name == kFailed && random.OneIn(2))) {
    auto metadata = std::make_shared<QueueMetadataChange>();
    metadata->message_retention = random.Between(5, 60) * kSecond;
    create.metadata = std::move(metadata);
  }
  return create;
}

ThrottleCommand UnitThrottle(const std::string& name, ThrottleChange change, const std::string& unit) {
  change.unit = unit;
  return {Ticket(), ThrottleVerb::kCreate, name, std::make_shared<ThrottleChange>(change)};
}

// One of the steps that only a worker with origins has.
void DrawOrderedStep(SimRandom& random, int levels, v1::ApplyStepRequest* request) {
  if (random.OneIn(3)) {
    v1::RetryPolicy& policy = *request->mutable_run()->mutable_retry_policy();
    policy.set_max_attempts(2);
    return SetDuration(kSecond / 2, policy.mutable_initial_backoff());
  }
  if (levels > 0 && random.OneIn(2)) {
    request->set_name(kCleanupPrefix + request->name());
    *request->mutable_deferred() = DrawChild(random, 0);
    return;
  }
  // The names are long enough to give the steps their own keys.
  const auto add_case = [&](char letter) {
    auto* added = request->mutable_select()->add_cases();
    added->set_name(std::string(240, letter));
    return added;
  };
  for (const char letter : {'a', 'b', 'c'}) SetDuration(random.About(kSecond), add_case(letter)->mutable_sleep());
  for (const char letter : {'d', 'e', 'f'}) add_case(letter)->set_signal(kSignal);
  if (levels > 0) *add_case('g')->mutable_call() = DrawChild(random, 0);
}

}  // namespace

std::vector<Command> DrawSetup(SimRandom& random) {
  QueueCommand events{Ticket(), QueueVerb::kCreate, kEvents, {}};
  events.settings.keep_input = true;  // for the census
  auto slots = std::make_shared<ThrottleChange>();
  slots->per = ThrottlePer::kQueue;
  slots->max_running = kMaxRunning;
  auto circuits = std::make_shared<ThrottleChange>();
  circuits->groups.emplace(std::begin(kTenants), std::end(kTenants));
  circuits->per = ThrottlePer::kGroup;
  circuits->circuit_breaker = breaker::Settings{.window = 4, .open_for = kSecond, .max_open_for = 2 * kSecond};
  ThrottleChange all_tokens;
  all_tokens.rate = ThrottleRate{2 * kTokensPerSecond, kSecond};
  ThrottleChange tenant_tokens;
  tenant_tokens.groups = circuits->groups;
  tenant_tokens.per = ThrottlePer::kGroup;
  tenant_tokens.rate = ThrottleRate{kTokensPerSecond, kSecond};
  ThrottleChange gpus;
  gpus.queues.emplace(1, kOrders);
  gpus.max_running = kMaxGpus;
  return {events,
          DrawQueue(random, kFailed),
          DrawQueue(random, kOrders),
          DrawQueue(random, kInbox),
          ThrottleCommand{Ticket(), ThrottleVerb::kCreate, "slots", slots},
          ThrottleCommand{Ticket(), ThrottleVerb::kCreate, kBreaker, circuits},
          UnitThrottle("all-tokens", all_tokens, "tokens"),
          UnitThrottle("tenant-tokens", tenant_tokens, "tokens"),
          UnitThrottle("gpus", gpus, "gpus")};
}

v1::TaskSpec DrawTask(SimRandom& random) {
  v1::TaskSpec spec = DrawChild(random, 2);
  if (random.OneIn(4)) {
    spec.clear_delay();
    spec.mutable_cache()->set_key(spec.type() + "/" + spec.group());
    spec.mutable_cache()->mutable_vary()->add_headers("tenant");
    if (spec.payload() < "2") (*spec.mutable_headers())["tenant"] = "ann";
    SetDuration(random.Between(1, 5) * kSecond, spec.mutable_cache()->mutable_ttl());
    SetDuration(random.Between(0, 5) * kSecond, spec.mutable_cache()->mutable_stale_while_revalidate());
  } else if (random.OneIn(3)) {
    v1::UniqueKey& unique = *spec.mutable_unique_key();
    unique.set_key(fmt::format("u{}", random.Below(2)));
    unique.set_conflict(static_cast<v1::UniqueConflict>(random.Below(4)));
    unique.set_scope(static_cast<v1::UniqueScope>(random.Below(3)));
  }
  return spec;
}

std::vector<HandlerStep> ProgramOf(const std::string& payload) {
  SimRandom random(std::stoull(payload));
  const int levels = payload.back() - '0';
  const bool ordered = !random.OneIn(3);
  std::vector<HandlerStep> program(random.Between(1, ordered ? 4 : 3));
  for (size_t i = 0; i < program.size(); ++i) {
    v1::ApplyStepRequest& request = program[i].request;
    program[i].awaited = !random.OneIn(4);
    request.set_name(fmt::format("s{}", i));
    if (ordered) request.mutable_origin();
    if (ordered && random.OneIn(2)) {
      DrawOrderedStep(random, levels, &request);
      continue;
    }
    // Most of these `run` steps start only once.
    switch (ordered && random.OneIn(3) ? 0 : random.Below(levels == 0 ? 3 : 6)) {
      case 0:
        request.mutable_run();
        break;
      case 1:
        SetDuration(random.About(kSecond), request.mutable_sleep());
        break;
      case 2:
        request.mutable_signal()->set_name(kSignal);
        if (!random.OneIn(3)) SetDuration(kSecond, request.mutable_signal()->mutable_timeout());
        break;
      case 3:
        for (uint32_t child = 1; child <= 3; ++child) {
          *request.mutable_map()->add_tasks() = DrawChild(random, 0);
          request.mutable_map()->add_fingerprints(child);
        }
        request.mutable_map()->set_last(true);
        break;
      default:
        *request.mutable_call() = DrawChild(random, levels - 1);
    }
  }
  return program;
}

}  // namespace penstock::broker::mixed
