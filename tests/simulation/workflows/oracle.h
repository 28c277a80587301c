#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_ORACLE_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_ORACLE_H_

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "broker/core/broker_core.h"
#include "tests/simulation/workflows/model.h"

namespace penstock::broker::flowsim {

// Follows every task through the blocks, replies and subscription events of each batch, and never reads a journal.
// A batch is judged by the answers to queries at the start of the next one, which may run after a crash.
// REQUIRES: a batch has at most one operator action, and a redrive comes before its other changes.
class Oracle {
 public:
  explicit Oracle(RunLog& log) : log_(log) {}

  // The queries that must start the next batch.
  std::vector<Command> Queries();
  // Judges the previous batch. Batches that a crash will lose are not observed.
  void Observe(std::vector<Command> commands, const CoreBatch& batch);
  // Also queries the task with the next batch.
  void Refresh(TaskId id) { touched_.insert(id); }
  // After a repair, which may change the holders of FIFO keys. If data was lost, the oracle only keeps views.
  void Repaired(bool lossless);

  const std::vector<ModelTask*>& tasks() const { return list_; }

 private:
  using Replies = std::map<Ticket, Reply>;
  struct Probe {
    Ticket steps_ticket;
    Ticket task_ticket;
    bool exists = false;
    bool dead = false;
  };

  void NoteEnqueues(const CommitBatch& writes);
  void NoteTouched();
  void Judge(const Replies& answers);
  void ApplyEnds();
  void Redrive(ModelTask& task);
  void ApplyCommand(const Command& command);
  void Adopt(ModelTask& child);
  void CheckResults(const Command& command);
  void CheckKey(ModelTask& task);
  // The command of the previous batch if it has that type and succeeded, or null.
  template <class Kind>
  const Kind* Accepted(const Command& command) const {
    const Kind* typed = std::get_if<Kind>(&command);
    return typed != nullptr && replies_.at(typed->ticket).status.ok() ? typed : nullptr;
  }

  RunLog& log_;
  bool judging_ = true;
  std::map<TaskId, ModelTask> tasks_;
  std::vector<ModelTask*> list_;
  std::map<std::string, ModelTask*> key_holders_;
  std::set<uint64_t> signal_requests_;

  // Of the previous batch:
  std::vector<Command> commands_;
  Effects effects_;
  Replies replies_;
  size_t first_new_ = 0;  // in list_
  std::set<TaskId> touched_;
  std::map<TaskId, Probe, std::greater<>> probes_;  // children first
};

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_ORACLE_H_
