#ifndef PENSTOCK_TESTS_SIMULATION_SIM_SEARCHES_H_
#define PENSTOCK_TESTS_SIMULATION_SIM_SEARCHES_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "broker/api/tasks/task_walk.h"
#include "tests/simulation/sim_loop.h"

namespace penstock::broker {

class SimWorld;

// Who lists the tasks of a queue that fit a filter, page by page to the last.
class SimSearcher {
 public:
  explicit SimSearcher(SimWorld& world);

  void Start() { Later(); }

 private:
  struct Search {
    uint64_t call = 0;
    std::shared_ptr<const TaskFilter> filter;
    PageToken from;
    uint32_t page_size = 0;
    int tries = 0;  // of this page
  };
  void Later();
  void Begin();
  void AskPage(const std::shared_ptr<Search>& search);
  void Hear(const std::shared_ptr<Search>& search, const absl::StatusOr<TaskPage>& page);

  SimWorld& world_;
  SimLoop& loop_;
  SimRandom random_;
  int begun_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SIM_SEARCHES_H_
