#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_SOURCE_MAP_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_SOURCE_MAP_H_

#include <map>
#include <string>

#include "absl/status/status.h"

namespace penstock::cli::workflow {

// Translates the field paths in the broker's errors to positions in a workflow file. Paths start at the root TaskSpec,
// as in "task.workflow.steps[2].depends_on[0]".
class SourceMap {
 public:
  // `position` is FILE:LINE:COLUMN, and `key` is what the file calls the field.
  void Add(const std::string& path, const std::string& position, const std::string& key) {
    sources_[path] = position + ": " + key;
  }
  // For a field that the command line overrides.
  void Remove(const std::string& path);

  // Returns other errors unchanged.
  absl::Status Locate(const absl::Status& status) const;

 private:
  std::map<std::string, std::string> sources_;
};

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_SOURCE_MAP_H_
