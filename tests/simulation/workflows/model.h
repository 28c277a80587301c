#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_MODEL_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_MODEL_H_

// The rules of workflows, written from the API's documentation. They share no code with broker/core/flows.

#include <deque>
#include <map>
#include <set>
#include <string>

#include "tests/simulation/workflows/run_log.h"
#include "tests/simulation/workflows/specs.h"

namespace penstock::broker::flowsim {

// What has really happened to a task.
struct ModelTask {
  enum Status { kOpen, kCompleted, kCancelled, kDead, kDeleted };
  struct StepFacts {
    std::map<uint32_t, ModelTask*> children;  // the latest at each index
    std::deque<JsonArray> signals;            // accepted, oldest first
    std::string stored;                       // the first result of a handler's `run`
    FencingToken started_under;               // the lease that may start the body of a `once` step
    size_t items = SIZE_MAX;                  // of a handler's fan-out, once the last page was sent
  };

  TaskId id;
  v1::TaskSpec spec;
  ModelTask* parent = nullptr;
  Status status = kOpen;
  DeadReason reason = DeadReason::kNone;
  JsonArray result;
  int redrives = 0;
  int parent_redrives = 0;  // at its enqueue
  std::map<std::string, StepFacts> steps;
  v1::GetWorkflowResponse view;  // what the core last claimed

  bool is_workflow() const { return spec.type() != "leaf"; }
  const v1::Step& Shown(const std::string& step) const;
  // The result that others must see for a step.
  JsonArray ValueOf(const std::string& step);
  // Forgets the steps that a retry runs anew.
  void Redrive(const std::string& from_step);
  void Expect(RunLog& log, bool holds, std::string_view step, std::string_view rule) const;
};

// Compares the task's view with its children, its signals and its graph.
void CheckView(ModelTask& task, RunLog& log);
// REQUIRES: the view of the child's parent is from the commit that enqueued it.
void CheckNewChild(const ModelTask& child, RunLog& log);

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_MODEL_H_
