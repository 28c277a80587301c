#ifndef PENSTOCK_WORKER_STEPS_HISTORY_H_
#define PENSTOCK_WORKER_STEPS_HISTORY_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>

#include "absl/time/time.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::steps {

inline bool IsPending(const v1::Step& step) { return step.state() == v1::STEP_STATE_PENDING; }
inline bool HasEnded(const v1::Step& step) { return !IsPending(step) && step.state() != v1::STEP_STATE_RUNNING; }

// What a run knows about its task's stored steps and their order. Not thread-safe.
class History {
 public:
  struct Entry {
    v1::Step step;
    bool called = false;
    bool returned = false;  // its result is no longer needed
  };

  void Load(v1::ReadStepsResponse response);
  void Record(v1::ApplyStepResponse response);
  void RecordResults(v1::ReadStepsResponse response);

  bool Contains(const std::string& name) const { return entries_.contains(name); }
  bool WasCalled(const std::string& name) const;
  // Notes that the handler has called a step. A new step is pending. The entry stays valid.
  Entry& Claim(const std::string& name, v1::StepKind kind, uint32_t seen);
  // A new step, and a stored one of the same kind and origin that this run has not called.
  std::optional<std::pair<std::string, std::string>> FindReplacement() const;

  // Considers the steps that an earlier run called after an outcome from `first` to `last`, and this run has not.
  // Returns their longest origin.delay, or std::nullopt if there is no such step.
  std::optional<absl::Duration> UncalledDelay(uint32_t first, uint32_t last) const;

  // The history is known without gaps up to this sequence.
  uint32_t known() const { return known_; }
  bool has_gap() const { return known_ < last_; }
  bool signal_available() const { return signal_available_; }

 private:
  void Update(v1::Step& step);

  std::unordered_map<std::string, Entry> entries_;
  std::map<std::pair<uint32_t, std::string>, absl::Duration> uncalled_;  // by origin.after_sequence and name
  std::map<std::pair<uint32_t, v1::StepKind>, std::string> added_;       // new steps, while stored ones were uncalled
  std::set<uint32_t> beyond_gap_;
  uint32_t known_ = 0;
  uint32_t last_ = 0;
  bool signal_available_ = false;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_HISTORY_H_
