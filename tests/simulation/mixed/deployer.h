#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_DEPLOYER_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_DEPLOYER_H_

#include <string>

#include "penstock/v1/bulk_service.pb.h"
#include "tests/simulation/mixed/census.h"
#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// Deploys releases, and moves workflows between them. The workers follow Context::release at their own pace.
class Deployer {
 public:
  Deployer(Context& context, const Census& census) : context_(context), census_(census) {}

  void Tick();
  void Move(TaskId task, const std::string& release, bool redrive = false);

 private:
  std::string DrawRelease();
  void StartBulkMove(const v1::StartBulkJobRequest& request);
  void FollowBulkMove(const std::string& job_id);
  void EndBulkMove(const absl::StatusOr<v1::BulkJob>& job);

  Context& context_;
  const Census& census_;
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_DEPLOYER_H_
