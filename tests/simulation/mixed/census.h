#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_CENSUS_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_CENSUS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/effects.h"
#include "broker/core/options.h"
#include "broker/storage/records.h"
#include "broker/storage/store.h"
#include "penstock/internal/v1/journal.pb.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::mixed {

// The parts that the store does not have for a task are empty.
struct CensusTask {
  State state = State::kAvailable;
  std::string queue;
  v1::TaskSpec spec;
  v1::TaskSpec identifiers;  // at least these, in every state
  records::TaskRecord record;
  std::vector<records::AttemptRecord> attempts;
  records::JournalRecord journal;
  std::string result;
  output::Entries output;
};

// The decoded contents of a store, without purged tasks.
struct Census {
  std::map<TaskId, CensusTask> tasks;
  std::map<std::string, QueueCounters> queues;
  std::vector<records::CacheRecord> cache;  // without invalidated entries
  bool has_erasures = false;                // that continue in the background

  const CensusTask* Find(TaskId id) const {
    const auto found = tasks.find(id);
    return found == tasks.end() ? nullptr : &found->second;
  }
};

// REQUIRES: the store has a commit.
absl::StatusOr<Census> TakeCensus(const CoreOptions& options, const StoreReader& store);

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_CENSUS_H_
