#ifndef PENSTOCK_WORKER_DAEMON_PUSH_HANDLER_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_HANDLER_H_

#include "worker/daemon/push/options.h"
#include "worker/handler.h"

namespace penstock::push {

// Returns a handler that posts each task to an HTTP endpoint; see docs/guides/http-push.md.
absl::StatusOr<RawHandler> MakeHandler(Options options);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_HANDLER_H_
