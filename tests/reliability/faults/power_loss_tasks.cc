// Runs the workload of plain tasks across power cuts, and checks the store against its ledger.

#include "fmt/format.h"
#include "tests/reliability/faults/ledger.h"
#include "tests/reliability/faults/power_loss_workload.h"

namespace penstock::broker {
namespace {

class TaskWorkload final : public PowerLossWorkload {
 public:
  TaskWorkload(uint64_t seed, ShiftedClock* clock) : clock_(*clock), workload_(seed, &ledger_, clock) {}

  std::string Run(Engine& engine, Inbox& inbox, bool drain) override {
    workload_.Attach(&engine, &inbox);
    const bool drain_failed = drain && !workload_.Drain();
    while (!drain && workload_.Turn()) {
    }
    engine.Stop();
    ledger_.PowerCut(engine.commit_stats().syncs);
    workload_.Detach();
    return drain_failed ? "a commit failed though the power was on\n" : workload_.problems();
  }

  std::string Check(const CoreOptions& options, const Store& store) override {
    return ledger_.Check(options, store, ToMicros(clock_.Read().wall));
  }

  std::string Finish(PowerLossCounts* counts) override {
    for (const auto& [serial, task] : ledger_.tasks()) {
      if (task.fates == kUnfinished) return fmt::format("task {} never ended", serial);
    }
    counts->tasks += workload_.counts().tasks_acknowledged;
    counts->outcomes += workload_.counts().outcomes_acknowledged;
    counts->deliveries += workload_.counts().deliveries;
    counts->relaxed_undone += ledger_.undone();
    return "";
  }

 private:
  const ShiftedClock& clock_;
  Ledger ledger_;
  Workload workload_;
};

}  // namespace

std::unique_ptr<PowerLossWorkload> NewTaskWorkload(uint64_t seed, ShiftedClock* clock) {
  return std::make_unique<TaskWorkload>(seed, clock);
}

}  // namespace penstock::broker
