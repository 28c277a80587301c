#ifndef PENSTOCK_TESTS_COMPAT_GOLDEN_HANDLES_H_
#define PENSTOCK_TESTS_COMPAT_GOLDEN_HANDLES_H_

#include <map>
#include <string>

#include "broker/model/types.h"

namespace penstock::broker::golden {

// What a client remembers across an upgrade: a task ID, and the token if it holds the task's lease.
struct Handle {
  TaskId task;
  FencingToken token = {};
};

// Names contain no spaces.
using Handles = std::map<std::string, Handle>;

// Both throw if the file cannot be accessed.
void WriteHandles(const Handles& handles, const std::string& path);
Handles ReadHandles(const std::string& path);

}  // namespace penstock::broker::golden

#endif  // PENSTOCK_TESTS_COMPAT_GOLDEN_HANDLES_H_
