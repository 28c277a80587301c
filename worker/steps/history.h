#ifndef PENSTOCK_WORKER_STEPS_HISTORY_H_
#define PENSTOCK_WORKER_STEPS_HISTORY_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>

#include "penstock/v1/workflow_service.pb.h"

namespace penstock::steps {

inline bool IsPending(const v1::Step& step) { return step.state() == v1::STEP_STATE_PENDING; }
inline bool HasEnded(const v1::Step& step) { return !IsPending(step) && step.state() != v1::STEP_STATE_RUNNING; }

// What a run knows about its task's stored steps and their order. Not thread-safe.
class History {
 public:
  // The origin.after_sequence of a stored step, and its position in the journal.
  using CallOrder = std::pair<uint32_t, int>;

  struct Entry {
    v1::Step step;
    CallOrder order = {0, -1};
    uint32_t loaded_sequence = 0;
    bool claimed = false;
    bool returned = false;  // its result is no longer needed
  };

  void Load(v1::ReadStepsResponse response);
  void Record(v1::ApplyStepResponse response);
  void RecordResults(v1::ReadStepsResponse response);

  bool Contains(const std::string& name) const { return entries_.contains(name); }
  // Adds a pending step if the name is new. The entry stays valid.
  Entry& FindOrAdd(const std::string& name, v1::StepKind kind);
  // Notes that the handler has called a step, and that the call matches it.
  void MarkCalled(const Entry& entry);
  // Removes an uncalled wait with this signal and origin, and returns its name. Empty if there is none.
  std::string TakeUncalledWait(const std::string& signal, uint32_t after_sequence);

  // The first required step that earlier runs called up to this sequence, and this run has not. Null if there is none.
  const std::string* FirstUncalled(uint32_t after_sequence = UINT32_MAX) const;
  // Whether a required step that has ended up to this sequence is uncalled.
  bool HasUncalledOutcome(uint32_t sequence) const;

  // The last sequence when the run began.
  uint32_t loaded() const { return loaded_; }
  // The history is known without gaps up to this sequence.
  uint32_t known() const { return known_; }
  bool has_gap() const { return known_ < last_; }
  bool signal_available() const { return signal_available_; }
  bool can_hold() const { return can_hold_; }
  uint32_t steps_left() const { return steps_left_; }

 private:
  void Update(v1::Step& step);

  std::unordered_map<std::string, Entry> entries_;
  std::map<CallOrder, std::string> uncalled_;  // required steps
  std::set<uint32_t> uncalled_outcomes_;       // their sequences
  std::set<uint32_t> beyond_gap_;
  uint32_t loaded_ = 0;
  uint32_t known_ = 0;
  uint32_t last_ = 0;
  uint32_t steps_left_ = 0;
  bool signal_available_ = false;
  bool can_hold_ = false;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_HISTORY_H_
