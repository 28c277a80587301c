#ifndef PENSTOCK_COMMON_GRPC_TIMED_WIRE_H_
#define PENSTOCK_COMMON_GRPC_TIMED_WIRE_H_

#include <sys/socket.h>

#include <atomic>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/peer.h"

struct ssl_ctx_st;
struct ssl_st;

namespace penstock {

// A TCP connection to a server, with or without TLS, all of which has to be over within one time. One thread, which
// should have SIGPIPE blocked or ignored (OpenSSL writes without asking).
//
// DeadlineExceeded: the time is over. Cancelled: `stop` was set, a moment ago at most. Unavailable: the other side
// closed or refused the connection, or this process could not make one.
class TimedWire {
 public:
  explicit TimedWire(absl::Duration time, const std::atomic<bool>* stop = nullptr);
  ~TimedWire();
  TimedWire(const TimedWire&) = delete;
  TimedWire& operator=(const TimedWire&) = delete;

  // Takes a port of its own for a connection to `server` of this machine, from that very address, and tells it. Need
  // not be.
  absl::StatusOr<Peer> Bind(const sockaddr_storage& server);
  absl::Status Connect(const sockaddr_storage& server);
  // Whose certificate it is does not matter here: whether others trust it is theirs to find out.
  absl::Status StartTls();
  // With the authorities and the certificate of `context`; `server` is the name that is asked for, if it has one. No
  // certificate ends it either: SSL_get_verify_result(tls()) tells what is wrong.
  absl::Status StartTls(ssl_ctx_st* context, const std::string& server);
  ssl_st* tls() const { return tls_; }
  absl::Status Send(std::string_view bytes);
  // Some bytes, at least one.
  absl::StatusOr<std::string> Receive();

 private:
  absl::Status Open(int family);
  // Waits for these events of poll().
  absl::Status Await(short events);
  // Waits for what OpenSSL needs after a call that gave `result`.
  absl::Status AwaitTls(int result);

  const absl::Duration deadline_;
  const absl::Duration time_;
  const std::atomic<bool>* const stop_;  // may be null
  int fd_ = -1;
  bool bound_ = false;
  ssl_st* tls_ = nullptr;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_TIMED_WIRE_H_
