#include "broker/test_broker.h"

#include <cstdlib>
#include <utility>

#include "broker/api/api_limits.h"
#include "broker/server/memory_broker.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock {

struct TestBroker::Parts {
  Parts(broker::BrokerOptions options, bool time_runs) : broker(std::move(options), time_runs) {}
  broker::MemoryBroker broker;
};

absl::StatusOr<std::unique_ptr<TestBroker>> TestBroker::Start(const TestBrokerOptions& options) {
  broker::BrokerOptions of_broker;
  of_broker.grpc.address = "127.0.0.1:0";
  of_broker.http.address = "";
  of_broker.core.session_grace = broker::ToMicros(options.session_grace);
  if (options.keep_tasks) {
    const broker::ApiLimits limits;
    of_broker.core.queue_defaults.keep_input = true;
    of_broker.core.queue_defaults.result_retention = limits.postpone_max;
    of_broker.core.queue_defaults.dead_retention = limits.dead_retention_max;
  }
  auto parts = std::make_unique<Parts>(std::move(of_broker), options.time_runs);
  RETURN_IF_ERROR(parts->broker.Start());
  return std::unique_ptr<TestBroker>(new TestBroker(std::move(parts)));
}

TestBroker::TestBroker(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}

TestBroker::~TestBroker() = default;

std::string TestBroker::address() const { return parts_->broker.address(); }

absl::Time TestBroker::now() const { return parts_->broker.now(); }

void TestBroker::Advance(absl::Duration by) { parts_->broker.Advance(by); }

void TestBroker::Stop() { parts_->broker.Stop(); }

void TestBroker::Resume() {
  if (const absl::Status status = parts_->broker.Start(); !status.ok()) {
    LogFor("test").critical("the broker cannot start again error=\"{}\"", ToStd(status.message()));
    std::abort();
  }
}

void TestBroker::Restart() {
  Stop();
  Resume();
}

}  // namespace penstock
