#ifndef PENSTOCK_TESTS_SIMULATION_SHARING_WORLD_H_
#define PENSTOCK_TESTS_SIMULATION_SHARING_WORLD_H_

#include <deque>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "tests/support/core_driver.h"

namespace penstock::broker::sharing {

// Tasks that have the same queue, priority, group and run time.
struct Flow {
  std::string queue = "a";
  uint8_t priority = 5;
  std::string group = {};
  Span run = kMilli;
  std::string type = "t";
};

struct WorkerShape {
  uint32_t slots = 4;
  uint32_t prefetch = 0;
  bool pull = false;
};

// A core and simulated workers for the queues a, b and c, in simulated time.
class World {
 public:
  struct Run {
    size_t flow = 0;
    TaskId task;
    Span start = 0;
    Span duration = 0;
  };

  explicit World(std::vector<Flow> flows);

  std::vector<TaskId> Enqueue(size_t flow, size_t count);
  // Keeps every flow supplied with tasks.
  void KeepBacklogs();
  // Each worker has a label of its own, and therefore a subscription of its own.
  void AddWorker(const WorkerShape& shape);
  void SetRunTime(size_t flow, Span run) { flows_.at(flow).run = run; }
  // Runs until the predicate holds. Fails the test if the workers run out of tasks before.
  void RunUntil(const std::function<bool()>& done);
  void RunFor(Span duration);
  ExplainReply Explain(TaskId task);
  void Apply(Command command) { Take(driver_.Step(std::move(command))); }

  Span now() const { return now_; }
  Ticket NewTicket() { return driver_.NewTicket(); }
  // In the order of their starts.
  const std::vector<Run>& runs() const { return runs_; }
  size_t started(size_t flow) const { return started_.at(flow); }
  // Each flow's part of the worker time between `begin` and now.
  std::vector<double> Shares(Span begin = 0) const;

 private:
  struct Worker {
    WorkerShape shape;
    std::string name;
    Ticket stream;
    uint32_t running = 0;
    std::deque<TaskOutcome> prefetched = {};
  };
  struct Ending {
    size_t worker = 0;
    TaskOutcome outcome;
  };

  void Take(const Effects& effects);
  void Receive(size_t worker, const Delivery& delivery);
  void StartTasks(size_t worker);
  void Request(size_t worker, uint32_t count, std::vector<TaskOutcome> outcomes);
  void EndNext();

  CoreDriver driver_;
  std::vector<Flow> flows_;
  std::vector<size_t> started_;
  std::vector<size_t> undelivered_;
  bool keeps_backlogs_ = false;
  std::map<TaskId, size_t> flow_of_;
  std::vector<Worker> workers_;
  std::map<Ticket, size_t> worker_of_;  // by stream or poll
  std::multimap<Span, Ending> endings_;
  std::vector<Run> runs_;
  Span now_ = 0;
};

}  // namespace penstock::broker::sharing

#endif  // PENSTOCK_TESTS_SIMULATION_SHARING_WORLD_H_
