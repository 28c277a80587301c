#ifndef PENSTOCK_TESTS_UNIT_BROKER_RPC_EDGE_FIXTURE_H_
#define PENSTOCK_TESTS_UNIT_BROKER_RPC_EDGE_FIXTURE_H_

#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "broker/api/ticket_table.h"
#include "broker/rpc/services.h"
#include "broker/storage/memory_store.h"
#include "common/clock.h"
#include "fmt/format.h"
#include "grpcpp/grpcpp.h"
#include "gtest/gtest.h"
#include "tests/support/fake_door.h"

namespace penstock::broker {

// Some task.
inline const TaskId kTask(0, 7, 1);

class FixedFacts : public BrokerFacts {
 public:
  v1::BrokerStatus Read() const override { return figures; }
  v1::BrokerStatus figures;
};

// The API over gRPC on a free port of this machine.
class ServedApi {
 public:
  ServedApi(ApiOptions options, CommandDoor& door, TicketTable& tickets, const BrokerFacts& facts, const Clock& clock)
      : api(std::move(options), door, tickets, facts, clock) {
    api.EnterEngine();
    GrpcServerOptions grpc_options;
    grpc_options.address = "127.0.0.1:0";
    auto edge = ServeApi(grpc_options, api);
    EXPECT_TRUE(edge.ok()) << edge.status();
    edge_ = *std::move(edge);
  }
  ~ServedApi() { Stop(absl::ZeroDuration()); }

  std::shared_ptr<grpc::Channel> Connect() const {
    return grpc::CreateChannel(fmt::format("127.0.0.1:{}", edge_->port()), grpc::InsecureChannelCredentials());
  }
  void Stop(absl::Duration grace) {
    api.StopCalls();
    edge_->Stop(grace);
    api.StopReads();
  }

  Api api;

 private:
  std::shared_ptr<GrpcServer> edge_;
};

// One in front of a FakeDoor.
class EdgeFixture : public ::testing::Test {
 protected:
  EdgeFixture() {
    ApiOptions options;
    v1::Limit* const limit = options.limits_shown.add_limits();
    limit->set_option("limits.payload");
    limit->set_value("1 MiB");
    limit->set_default_value("1 MiB");
    limit->set_description("Largest payload.");
    options.version = "1.2.3";
    edge_ = std::make_unique<ServedApi>(std::move(options), door, tickets, facts, clock);
    channel = edge_->Connect();
    door.SetStore(&store);
  }
  ~EdgeFixture() override {
    if (caller_.joinable()) caller_.join();
    edge_->Stop(absl::ZeroDuration());
  }

  // Makes a call that blocks while the test answers it.
  template <class Function>
  void InBackground(Function call) {
    caller_ = std::thread(std::move(call));
  }
  void Join() { caller_.join(); }

  TicketTable tickets;
  FakeDoor door{tickets};
  MemoryStore store;
  FixedFacts facts;
  ManualClock clock;
  std::unique_ptr<ServedApi> edge_;
  std::shared_ptr<grpc::Channel> channel;

 private:
  std::thread caller_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_UNIT_BROKER_RPC_EDGE_FIXTURE_H_
