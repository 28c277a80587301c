#ifndef PENSTOCK_WORKER_DAEMON_PROCESS_TREE_H_
#define PENSTOCK_WORKER_DAEMON_PROCESS_TREE_H_

#include <sys/types.h>

#include <vector>

namespace penstock {

struct ProcessBelow {
  pid_t pid = 0;
  pid_t parent = 0;
  pid_t group = 0;
};

// The children of this process, theirs, and so on; not all that begin meanwhile. For processes of one thread.
std::vector<ProcessBelow> ProcessesBelow();

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_PROCESS_TREE_H_
