#ifndef PENSTOCK_WORKER_FILES_UNDELIVERABLE_H_
#define PENSTOCK_WORKER_FILES_UNDELIVERABLE_H_

#include <string>

#include "worker/outcome.h"

namespace penstock::worker_files {

// The outcome of a task with input files whose handler forwards only its payload. `carrier` is a name such as "Kafka".
inline Outcome RejectUndeliverable(const std::string& carrier) {
  return Outcome::Reject({"input files",
                          "the task has input files, which " + carrier +
                              " cannot deliver; handle it with a program, a plug-in or a library, or put the data into "
                              "the payload",
                          ""});
}

}  // namespace penstock::worker_files

#endif  // PENSTOCK_WORKER_FILES_UNDELIVERABLE_H_
