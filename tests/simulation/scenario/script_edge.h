#ifndef PENSTOCK_TESTS_SIMULATION_SCENARIO_SCRIPT_EDGE_H_
#define PENSTOCK_TESTS_SIMULATION_SCENARIO_SCRIPT_EDGE_H_

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "broker/api/bulk/bulk_core.h"
#include "broker/api/tasks/rerun.h"
#include "broker/api/tasks/task_walk.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {

// What the edge does with many tasks, for scripts: the real walk, filter, reader and bulk jobs over the core of a
// driver, at once and without threads. Made anew after a crash, as a broker would.
class ScriptEdge final : public TaskSource, public std::enable_shared_from_this<ScriptEdge> {
 public:
  // `run` applies a command to the core, and hands the replies that come of it to Hear. REQUIRES: both outlive this.
  ScriptEdge(CoreDriver& driver, uint8_t partition, std::function<void(Command)> run);

  // Goes on with the jobs that the store has.
  void Enter();
  // True: something here asked for that.
  bool Hear(Reply* reply);

  void Search(const TaskFilter& filter, const PageToken& from, uint32_t page_size, TaskWalk::Done done);
  void Rerun(TaskId task, RequestId request, std::function<void(absl::StatusOr<TaskId>)> done);
  void StartJob(BulkOrder order, BulkCore::Done done);
  void StopJob(const std::string& id, BulkCore::Done done);
  // All that the jobs can do now.
  void RunJobs();
  const BulkCore& jobs() const { return core_; }

  void Ask(Command command, size_t bytes, std::function<void(Reply)> done) override;
  absl::Status Read(std::function<void(std::unique_ptr<TaskReader>)> read) override;

 private:
  Now Clock() const;
  template <class Tell>
  void Told(Tell tell);
  void Do(BulkEffects effects);

  CoreDriver& driver_;
  const uint8_t partition_;
  const std::function<void(Command)> run_;
  BulkCore core_;
  std::map<Ticket, std::function<void(Reply)>> asked_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SCENARIO_SCRIPT_EDGE_H_
