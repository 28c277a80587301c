#ifndef PENSTOCK_BROKER_CORE_FILES_SPECS_H_
#define PENSTOCK_BROKER_CORE_FILES_SPECS_H_

// The files that a TaskSpec names. Those of a graph include the files of its steps.

#include <algorithm>
#include <vector>

#include "penstock/v1/task.pb.h"

namespace penstock::broker::files {

inline constexpr int kMaxFiles = 1'000;  // inputs of a task, and separately outputs

inline bool HasFiles(const v1::TaskSpec& spec) {
  if (!spec.has_workflow()) return !spec.files().empty();
  const auto& steps = spec.workflow().steps();
  return !spec.files().empty() ||
         std::any_of(steps.begin(), steps.end(), [](const v1::WorkflowStep& step) { return HasFiles(step.task()); });
}

// The spec's own files come first.
inline std::vector<const v1::TaskFile*> AllFiles(const v1::TaskSpec& spec) {
  std::vector<const v1::TaskFile*> all;
  all.reserve(spec.files().size());
  for (const v1::TaskFile& file : spec.files()) all.push_back(&file);
  for (const v1::WorkflowStep& step : spec.workflow().steps()) {
    const std::vector<const v1::TaskFile*> nested = AllFiles(step.task());
    all.insert(all.end(), nested.begin(), nested.end());
  }
  return all;
}

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_SPECS_H_
