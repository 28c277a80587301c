#ifndef PENSTOCK_CLIENT_TASK_FILTER_H_
#define PENSTOCK_CLIENT_TASK_FILTER_H_

// Which tasks a list shows or a bulk job changes. docs/operations/bulk.md says what fits; limits:
// proto/penstock/v1/task.proto.

#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "client/task.h"
#include "client/task_ref.h"

namespace penstock {

// Tasks that everything that is set fits.
struct TaskFilter {
  std::string queue = {};              // required for a bulk job
  std::vector<TaskState> states = {};  // empty: all
  std::string type = {};
  std::string tag = {};
  std::string key = {};  // their FIFO key
  std::string group = {};
  std::optional<absl::Time> start_create_time = {};  // accepted by the broker at this time or later
  std::optional<absl::Time> end_create_time = {};    // before this time
  std::string error = {};                            // in the type or message of the last attempt's error
  std::string where = {};                            // of payloads that are JSON: "payload.customer == 42"
  std::string text = {};                             // plain-text search
  bool search_payloads = false;                      // also search payloads for `text`
  std::optional<TaskRef> parent = {};                // the direct children of this workflow
  bool workflows = false;                            // only tasks with TaskInfo::is_workflow
  std::string unique_key = {};                       // all retained tasks with this key; uses an index
  std::string release = {};                          // workflows that are pinned to it
  bool stopped = false;                              // only workflows with TaskInfo::stop
  std::string worker = {};                           // running tasks with this TaskInfo::worker
};

struct TaskPage {
  std::vector<TaskInfo> tasks = {};  // without payloads, results and attempts
  std::string next_page_token = {};  // empty: these were the last
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TASK_FILTER_H_
