#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_SPECS_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_SPECS_H_

// Random workflows. There are three types of task: "leaf", "handler" (durable) and "graph".

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "broker/core/command.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/sim_loop.h"

namespace penstock::broker::flowsim {

inline constexpr std::array kQueues = {"a", "b", "relaxed"};

// Every result is a JSON array or null, so any step can feed a fan-out.
struct JsonArray {
  std::string text = "null";
  std::shared_ptr<const std::vector<std::string>> items = std::make_shared<std::vector<std::string>>();

  static JsonArray Of(std::vector<std::string> elements);
  // Up to three items, some of which are too large to be stored in a journal.
  static JsonArray Draw(uint64_t seed);
};

// What a worker returns for a leaf or a handler.
JsonArray ResultOf(TaskId id, const v1::TaskSpec& spec);

v1::TaskSpec DrawTask(SimRandom& random, int depth);
// A graph or a handler whose fan-out is near the size of one or two pages.
v1::TaskSpec DrawWideTask(SimRandom& random);

// One step of a durable handler. A signal has the name of its step.
struct Instruction {
  v1::ApplyStepRequest request;  // a fan-out has one task, the template of its children
  uint32_t items = 0;
  bool joins = true;     // waits for all steps so far; otherwise the handler continues, or returns early
  bool once = false;     // a `run` step that starts at most once
  bool catches = false;  // continues if the step fails
};
std::vector<Instruction> ProgramOf(const v1::TaskSpec& handler);

// Converts the options that DrawTask uses.
EnqueueCommand EnqueueOf(Ticket ticket, const v1::TaskSpec& spec);

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_SPECS_H_
