#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_WORKER_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_WORKER_H_

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/simulation/workflows/run_log.h"
#include "tests/simulation/workflows/specs.h"

namespace penstock::broker::flowsim {

// A worker process that follows the protocol of durable steps, and repeats its requests after a disconnect.
class StepWorker {
 public:
  StepWorker(uint64_t seed, uint32_t slots, std::string release, RunLog& log)
      : random_(seed), slots_(slots), release_(std::move(release)), log_(log) {}

  // Appends its next requests. About `failure_percent` of its runs end badly.
  void Act(double failure_percent, std::vector<Command>* commands);
  void Receive(const Effects& effects);
  // The connection is lost with all pending responses.
  void Disconnect() { stream_ = Ticket(); }
  // The process restarts, and forgets its session.
  void Crash();
  Ticket stream() const { return stream_; }

 private:
  struct Run {
    TaskId id;
    FencingToken token;
    v1::TaskSpec spec;
    std::vector<Instruction> program;
    size_t next = 0;
    std::optional<std::map<std::string, v1::Step>> steps;  // absent until they are read
    std::vector<std::string> awaited;
    uint32_t page_end = 0;  // of the last page that was sent for the current step
    uint32_t read_offset = 0;
    bool start_sent = false;         // for the current step
    std::optional<Command> request;  // until it is answered
    Ticket ticket;
    bool sent = false;  // the request or the outcome, on this connection
    bool started = false;
    bool cancelled = false;
    std::optional<TaskOutcome> outcome;
    uint64_t frame = 0;  // that carried the outcome
  };

  OpenSessionCommand Connect();
  // Sets the run's next request or its outcome.
  void Continue(Run* run, double failure_percent);
  void Apply(Run* run, const v1::Step& step);
  void Receive(Run* run, const Reply& reply);
  void Receive(const SessionMessage& message);
  static void NextStep(Run* run);
  static TaskOutcome& End(Run* run, OutcomeKind kind);

  SimRandom random_;
  const uint32_t slots_;
  const std::string release_;
  RunLog& log_;
  std::string session_;
  Ticket stream_;
  bool welcomed_ = false;
  uint32_t credit_ = 0;  // granted and not used
  uint64_t frame_ = 0;
  std::map<TaskId, Run> runs_;
};

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_WORKER_H_
