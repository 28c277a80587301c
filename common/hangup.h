#ifndef PENSTOCK_COMMON_HANGUP_H_
#define PENSTOCK_COMMON_HANGUP_H_

#include "common/logging.h"

namespace penstock {

// Makes SIGHUP reopen the log file. If the process logs to a terminal that has been closed, SIGHUP acts as SIGTERM
// instead. Call once, after SetUpLogging. Starts a thread that receives no signals.
void HandleHangups(const LogOptions& options);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_HANGUP_H_
