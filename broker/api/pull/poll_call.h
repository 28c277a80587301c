#ifndef PENSTOCK_BROKER_API_PULL_POLL_CALL_H_
#define PENSTOCK_BROKER_API_PULL_POLL_CALL_H_

#include <cstdint>
#include <functional>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/api/methods.h"
#include "broker/core/effects.h"

namespace penstock::broker::pull {

using PollDone = std::function<void(absl::StatusOr<PollReply> reply)>;

// Runs a poll for `call`, and calls `done` once, on any thread; `done` must end the call. If the caller disconnects or
// loses its permission, or the broker stops, `done` gets an error and no task stays leased. Uses Call::WakeAfter, so
// call it only once per call.
void Poll(Api& api, Call& call, PollCommand command, PollDone done);

// The value of PollCommand::request. Each principal has its own request IDs.
uint64_t HashPollRequest(const Call& call, std::string_view request_id);

}  // namespace penstock::broker::pull

#endif  // PENSTOCK_BROKER_API_PULL_POLL_CALL_H_
