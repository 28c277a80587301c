#ifndef PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_PARTS_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_PARTS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "broker/core/flows/journals.h"

namespace penstock::broker::flows {

// What a step or a value refers to outside its journal.
struct JournalParts {
  struct Child {
    TaskId id;
    uint32_t index = 0;
  };
  std::vector<std::string> keys;  // of Family::kTasks
  std::vector<Child> unfinished;
};

// Both append to `parts`, even if they fail. DataLoss: a part is missing, or contradicts the step's counters.
absl::Status FindParts(const CoreContext& context, TaskId task, const records::ValueRecord& value, JournalParts* parts);
absl::Status FindParts(const CoreContext& context, TaskId task, const StepRecord& step, JournalParts* parts);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_PARTS_H_
