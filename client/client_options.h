#ifndef PENSTOCK_CLIENT_CLIENT_OPTIONS_H_
#define PENSTOCK_CLIENT_CLIENT_OPTIONS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/default_endpoint.h"
#include "client/enqueue_middleware.h"
#include "common/access_token.h"

namespace penstock {

// What a call does while the broker cannot be reached.
enum class WhenUnavailable {
  kWait,      // wait for it, until the call's deadline
  kFailFast,  // fail at once with Unavailable
};

struct ClientOptions {
  // host:port of the broker, or of all brokers of a cluster with commas between them.
  std::string broker = DefaultEndpoint();
  // How long a call may take, unless it says otherwise. From 1 ms to 24 h. An enqueue that ran out of time may still
  // have been stored. An enqueue that reached the broker, or may have, and got no answer is repeated for 9 minutes
  // only, however long its timeout: then the broker is about to forget its request id and would store it twice. It ends
  // with DeadlineExceeded, its outcome unknown.
  absl::Duration timeout = absl::Seconds(30);
  WhenUnavailable when_unavailable = WhenUnavailable::kWait;
  // Bytes of tasks that may be on their way; further enqueues wait for room, EnqueueAsync too, but for those made by a
  // callback. From 1 MiB to 1 GiB. More helps only on slow networks.
  size_t in_flight_bytes = 16 << 20;
  // Pause before connecting again: drawn from 0 to a bound that doubles from the first to the second value. The same
  // pause is added to the time after which a busy broker asked to come again. Such repetitions are one for ten calls,
  // and one a second beside that; whatever has to wait for its turn waits, until its deadline.
  // While a DNS name is unreachable, the pause is at most 1 s, so that a new address is found quickly.
  absl::Duration reconnect_min = absl::Milliseconds(50);
  absl::Duration reconnect_max = absl::Seconds(5);
  // PEM files, reread at each reconnect. ca_file verifies the broker's certificate; empty: the system's roots do.
  // cert_file and key_file, both or neither, are the client certificate.
  std::string ca_file = {};
  std::string cert_file = {};
  std::string key_file = {};
  // For a broker with an access file: the token or a function that returns it, or a file that holds it and may be
  // replaced at any time. With neither, PENSTOCK_TOKEN_FILE counts, then PENSTOCK_TOKEN. Beyond loopback, a token needs
  // TLS, or `tls = false`.
  AccessToken token = {};
  std::string token_file = {};
  // The name that the broker's certificate must have. Default: the host in `broker`.
  std::string server_name = {};
  // Whether to use TLS. Default: yes if a PEM file or server_name is set; otherwise the PENSTOCK_TLS* variables apply.
  std::optional<bool> tls = {};
  // The directory of the producer spool, for Client::EnqueueOrSpool. Default: no spool.
  std::string spool_dir = {};
  // The size limit of the spool's pending files, each rounded up to 4 KiB. At least 4 KiB.
  uint64_t spool_max_bytes = 1 << 30;
  // How long EnqueueOrSpool waits for a broker, regardless of when_unavailable. From 1 ms to 1 min.
  absl::Duration spool_timeout = absl::Seconds(1);
  // How long the destructor waits for enqueues in flight before it cancels them. From 0 to 24 h.
  absl::Duration close_timeout = absl::Seconds(2);
  // Applied in order to each task of an enqueue, Fetch, InvalidateCacheFor or AdvanceCursor.
  std::vector<EnqueueMiddleware> enqueue_middleware = {};

  // InvalidArgument names the first field that is wrong.
  absl::Status Validate() const;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_CLIENT_OPTIONS_H_
