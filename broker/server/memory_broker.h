#ifndef PENSTOCK_BROKER_SERVER_MEMORY_BROKER_H_
#define PENSTOCK_BROKER_SERVER_MEMORY_BROKER_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/options/options.h"
#include "broker/server/port_reservations.h"
#include "broker/server/server.h"
#include "broker/storage/memory_store.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace penstock::broker {

// The whole broker on a store in memory, with a clock that can be moved: for tests of those who use Penstock. What was
// acknowledged stays while it is stopped. Time may be read and moved by any thread, the rest by one at a time.
class MemoryBroker {
 public:
  // `time_runs`: as the machine's does; otherwise it stands still but for Advance. Each port 0 in `options` becomes
  // a free port that stays reserved while the broker is stopped. If a program binds that SQS port explicitly, Start
  // chooses another.
  MemoryBroker(BrokerOptions options, bool time_runs);

  // Does nothing if it runs. Unavailable: the port is taken.
  absl::Status Start();
  // Does nothing if it does not run.
  void Stop();
  bool runs() const { return server_ != nullptr; }

  // host:port
  const std::string& address() const { return options_.grpc.address; }
  // Empty: it has no web port. REQUIRES: it runs.
  const std::string& web_url() const { return server_->web_url(); }
  // Empty: it has no SQS port. REQUIRES: it runs.
  std::string sqs_url() const { return server_->sqs_url(); }

  absl::Time now() const { return clock_.Read().wall; }
  void Advance(absl::Duration by);

 private:
  // The machine's time, or that of its start, moved by as much as was asked for.
  class MovedClock : public Clock {
   public:
    explicit MovedClock(bool runs) : runs_(runs), start_(SystemClock().Read()) {}
    Now Read() const override;
    void Advance(absl::Duration by);

   private:
    const bool runs_;
    const Now start_;
    mutable Mutex mu_;
    absl::Duration moved_ ABSL_GUARDED_BY(mu_);
  };

  BrokerOptions options_;
  const std::string requested_sqs_address_ = options_.sqs.address;
  PortReservations ports_;
  MovedClock clock_;
  MemoryStore store_;
  std::unique_ptr<Server> server_;  // null: stopped
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_MEMORY_BROKER_H_
