#include "tests/simulation/workflows/specs.h"

#include <memory>
#include <utility>

#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::flowsim {
namespace {

constexpr int kLeafDepth = 3;

void SetHeader(v1::TaskSpec* spec, const char* name, uint64_t value) {
  (*spec->mutable_headers())[name] = std::to_string(value);
}

uint64_t HeaderOf(const v1::TaskSpec& spec, const char* name) {
  const auto found = spec.headers().find(name);
  return found == spec.headers().end() ? 0 : std::stoull(found->second);
}

// `sources` are the earlier steps that have a result.
void DrawInputs(SimRandom& random, const std::vector<std::string>& sources, v1::WorkflowStep* step) {
  if (sources.empty()) return;
  auto& fields = *step->mutable_inputs();
  if (random.OneIn(2)) {
    step->set_for_each(random.Pick(sources));
    step->set_max_failures(random.OneIn(3) ? 1 : 0);
    if (random.OneIn(2)) return;
    fields["item"] = "$item";
    fields["other"] = random.Pick(sources);
  } else if (random.OneIn(2)) {
    step->set_input(step->when() == v1::WorkflowStep::WHEN_FAILURE ? "$error" : random.Pick(sources));
  } else if (random.OneIn(2)) {
    fields["first"] = "$input";
    fields["other"] = random.Pick(sources);
  }
}

void DrawGraph(SimRandom& random, int depth, v1::Workflow* graph) {
  graph->set_name("graph");
  graph->set_fail_fast(random.OneIn(3));
  std::vector<std::string> sources;
  const auto count = static_cast<int>(random.Between(1, depth == 0 ? 7 : 3));
  for (int i = 0; i < count; ++i) {
    v1::WorkflowStep* step = graph->add_steps();
    step->set_name(fmt::format("s{}", i));
    for (int before = 0; before < i; ++before) {
      if (random.OneIn(3)) step->add_depends_on(graph->steps(before).name());
    }
    if (random.OneIn(5)) step->set_when(v1::WorkflowStep::WHEN_ALWAYS);
    if (random.OneIn(5) && !step->depends_on().empty()) step->set_when(v1::WorkflowStep::WHEN_FAILURE);
    step->set_allow_failure(random.OneIn(8));
    if (i > 0 && random.OneIn(8)) {
      step->mutable_sleep()->set_seconds(random.Between(0, 12));
      continue;
    }
    if (random.OneIn(8)) {
      step->set_signal(step->name());
      if (random.OneIn(2)) step->mutable_timeout()->set_seconds(random.Between(0, 12));
    } else {
      *step->mutable_task() = DrawTask(random, depth + 1);
      if (random.OneIn(2)) step->mutable_task()->clear_queue();
      DrawInputs(random, sources, step);
    }
    sources.push_back(step->name());
  }
  graph->set_output(random.Pick(sources));
  for (int i = 1; i < count; ++i) graph->mutable_steps()->SwapElements(i, static_cast<int>(random.Between(0, i)));
}

}  // namespace

JsonArray JsonArray::Of(std::vector<std::string> elements) {
  std::string json = fmt::format("[{}]", fmt::join(elements, ","));
  return {std::move(json), std::make_shared<std::vector<std::string>>(std::move(elements))};
}

JsonArray JsonArray::Draw(uint64_t seed) {
  SimRandom random(seed);
  std::vector<std::string> elements(random.Below(4));
  for (std::string& element : elements) {
    const std::string padding(random.OneIn(8) ? 600 : 0, 'x');
    element = fmt::format(R"("{},\"]{}")", random.Below(1'000'000), padding);
  }
  return Of(std::move(elements));
}

JsonArray ResultOf(TaskId id, const v1::TaskSpec& spec) {
  std::vector<std::string> items(HeaderOf(spec, "items"));
  for (size_t i = 0; i < items.size(); ++i) items[i] = std::to_string(i);
  return items.empty() ? JsonArray::Draw(id.value()) : JsonArray::Of(std::move(items));
}

v1::TaskSpec DrawTask(SimRandom& random, int depth) {
  v1::TaskSpec spec;
  spec.set_queue(random.Pick(kQueues));
  // Each depth has its own key, so workflows cannot wait for each other in a cycle.
  if (random.OneIn(4)) spec.set_key(fmt::format("k{}", depth));
  if (random.OneIn(5)) spec.set_group(random.OneIn(2) ? "g1" : "g2");
  if (random.OneIn(5)) spec.set_priority(static_cast<int32_t>(random.Below(10)));
  if (random.OneIn(10)) spec.mutable_delay()->set_seconds(random.Between(1, 10));
  if (random.OneIn(10)) spec.mutable_life_timeout()->set_seconds(random.Between(1, 30));
  if (random.OneIn(20)) spec.mutable_start_within()->set_seconds(random.Between(1, 10));
  if (depth == 0 && random.OneIn(6)) spec.mutable_unique_key()->set_key("unique");
  if (depth == kLeafDepth || (depth > 0 && !random.OneIn(4))) {
    spec.set_type("leaf");
    if (random.OneIn(4)) spec.mutable_result_retention();
  } else if (random.OneIn(3)) {
    spec.set_type("handler");
    SetHeader(&spec, "program", random.Below(1'000'000) * kLeafDepth + static_cast<uint64_t>(depth));
  } else {
    DrawGraph(random, depth, spec.mutable_workflow());
  }
  return spec;
}

v1::TaskSpec DrawWideTask(SimRandom& random) {
  constexpr std::array kSizes = {1'000u, 1'001u, 1'200u, 2'001u};
  v1::TaskSpec spec;
  spec.set_queue("a");
  if (random.OneIn(2)) {
    spec.set_type("handler");
    SetHeader(&spec, "items", random.Pick(kSizes));
    return spec;
  }
  v1::Workflow* graph = spec.mutable_workflow();
  graph->set_name("graph");
  graph->set_output("s2");
  graph->set_fail_fast(random.OneIn(3));
  for (const char* name : {"s0", "s1", "s2"}) {
    v1::WorkflowStep* step = graph->add_steps();
    step->set_name(name);
    step->mutable_task()->set_type("leaf");
  }
  SetHeader(graph->mutable_steps(0)->mutable_task(), "items", random.Pick(kSizes));
  graph->mutable_steps(1)->set_for_each("s0");
  graph->mutable_steps(1)->set_max_failures(random.OneIn(2) ? 100 : 0);
  graph->mutable_steps(2)->set_input("s1");
  return spec;
}

std::vector<Instruction> ProgramOf(const v1::TaskSpec& handler) {
  if (const uint64_t items = HeaderOf(handler, "items"); items > 0) {
    Instruction wide;
    wide.items = static_cast<uint32_t>(items);
    wide.request.set_name("s0");
    wide.request.mutable_map()->set_max_failures(3);
    v1::TaskSpec* child = wide.request.mutable_map()->add_tasks();
    child->set_queue("b");
    child->set_type("leaf");
    return {wide};
  }
  const uint64_t seed = HeaderOf(handler, "program");
  const int child_depth = static_cast<int>(seed % kLeafDepth) + 1;
  SimRandom random(seed);
  std::vector<Instruction> program(1 + random.Below(4));
  for (size_t i = 0; i < program.size(); ++i) {
    program[i].joins = !random.OneIn(3);
    program[i].catches = random.OneIn(3);
    v1::ApplyStepRequest& request = program[i].request;
    request.set_name(fmt::format("s{}", i));
    if (random.OneIn(6)) {
      request.mutable_run();
      program[i].once = (seed + i) % 4 != 0;
    } else if (random.OneIn(5)) {
      request.mutable_sleep()->set_seconds(random.Between(0, 12));
    } else if (random.OneIn(4)) {
      request.mutable_signal()->set_name(request.name());
      if (random.OneIn(2)) request.mutable_signal()->mutable_timeout()->set_seconds(random.Between(0, 12));
    } else if (random.OneIn(2)) {
      *request.mutable_call() = DrawTask(random, child_depth);
    } else {
      *request.mutable_map()->add_tasks() = DrawTask(random, child_depth);
      request.mutable_map()->set_max_failures(random.OneIn(3) ? 1 : 0);
      program[i].items = static_cast<uint32_t>(random.Below(6));
    }
  }
  return program;
}

EnqueueCommand EnqueueOf(Ticket ticket, const v1::TaskSpec& spec) {
  const auto kept = std::make_shared<std::pair<v1::TaskSpec, std::string>>(spec, spec.SerializeAsString());
  const v1::TaskSpec& copy = kept->first;
  EnqueueCommand command;
  command.ticket = ticket;
  command.keepalive = kept;
  NewTask& task = command.tasks.emplace_back();
  task.spec = kept->second;
  task.queue = copy.queue();
  task.type = copy.has_workflow() ? copy.workflow().name() : copy.type();
  if (copy.has_workflow()) task.labels = flows::kGraphLabel;
  if (copy.has_priority()) task.priority = static_cast<uint8_t>(copy.priority());
  task.key = copy.key();
  task.group = copy.group();
  task.unique_key = copy.unique_key().key();
  task.delay = copy.delay().seconds() * kSecond;
  task.life_timeout = copy.life_timeout().seconds() * kSecond;
  task.run_timeout = copy.run_timeout().seconds() * kSecond;
  task.start_within = copy.start_within().seconds() * kSecond;
  return command;
}

}  // namespace penstock::broker::flowsim
