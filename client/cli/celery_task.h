#ifndef PENSTOCK_CLIENT_CLI_CELERY_TASK_H_
#define PENSTOCK_CLIENT_CLI_CELERY_TASK_H_

// Reads the tasks that penstock/celery/_envelope.py stores. Their payloads contain what `argsrepr` and `kwargsrepr`
// hide, also for the rest of a chain or chord, so arguments come only from the metadata.

#include <string>

#include "penstock/v1/task.pb.h"

namespace penstock::cli {

inline constexpr char kCeleryHeader[] = "celery";

// Printable text. A field is empty if the metadata lacks it, as in version 1 of Celery's protocol.
struct CeleryCall {
  std::string name;
  std::string args;
  std::string kwargs;
};

bool IsCeleryTask(const v1::Task& task);
CeleryCall CeleryCallOf(const v1::TaskSpec& spec);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CELERY_TASK_H_
