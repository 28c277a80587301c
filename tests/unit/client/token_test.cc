// Where a client's token comes from, and where it may go.

#include <stdlib.h>

#include <atomic>
#include <future>
#include <memory>
#include <stdexcept>
#include <string>

#include "client/client.h"
#include "common/grpc/loopback.h"
#include "common/grpc/route.h"
#include "common/status_details.h"
#include "gmock/gmock.h"
#include "grpcpp/grpcpp.h"
#include "gtest/gtest.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "tests/support/protocol_service.h"

namespace penstock::token_test {

using ::testing::HasSubstr;

class TokenFunctionTest : public ::testing::Test, public v1::TaskService::Service {
 protected:
  TokenFunctionTest() {
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port_);
    server_ = builder.RegisterService(this).RegisterService(&protocol_).BuildAndStart();
  }

  std::unique_ptr<Client> Connect(AccessToken token, absl::Duration timeout = absl::Minutes(1)) const {
    return Client::Connect({.broker = "127.0.0.1:" + std::to_string(port_), .timeout = timeout, .token = token})
        .value();
  }

  // Returns the call's authorization as the task's result.
  grpc::Status WaitTask(grpc::ServerContext* context, const v1::WaitTaskRequest*,
                        v1::WaitTaskResponse* response) override {
    const auto [first, last] = context->client_metadata().equal_range("authorization");
    if (first != last) response->mutable_task()->set_result(std::string(first->second.data(), first->second.size()));
    response->set_finished(true);
    return grpc::Status::OK;
  }

  int port_ = 0;
  testing::ProtocolService protocol_;
  std::unique_ptr<grpc::Server> server_;
};

TEST_F(TokenFunctionTest, AnErrorFailsOnlyItsCall) {
  std::atomic<int> stage = 0;
  const auto function = [&]() -> absl::StatusOr<std::string> {
    if (stage == 0) return absl::NotFoundError("the vault is sealed");
    if (stage == 1) throw std::runtime_error("the vault is gone");
    return std::string(stage == 2 ? "two words" : "secret\n");
  };
  std::unique_ptr<Client> client;
  for (const char* cause : {"sealed", "gone", "without whitespace"}) {
    client = Connect(function);  // one client for each call, because a client pauses after a failure
    for (const absl::Status& status :
         {Connect(function)->GetTask(TaskId(0, 1, 0)).status(), Connect(function)->Enqueue("q", "t", "").status(),
          client->WaitTask(TaskId(0, 1, 0), absl::Minutes(1)).status()}) {
      EXPECT_TRUE(absl::IsUnauthenticated(status)) << status;
      EXPECT_THAT(status.ToString(), HasSubstr(cause));
    }
    ++stage;
  }
  EXPECT_EQ(client->WaitTask(TaskId(0, 1, 0), absl::Minutes(1)).value().result, "Bearer secret");
}

TEST_F(TokenFunctionTest, ASlowFunctionIsSharedAndBlocksNoCallBeyondItsDeadline) {
  std::promise<void> release;
  std::atomic<int> invocations = 0;
  const auto client = Connect(
      [&, released = release.get_future().share()] {
        ++invocations;
        released.wait();
        return std::string("secret");
      },
      absl::Milliseconds(50));
  auto waited = client->WaitFuture(TaskId(0, 1, 0), absl::Minutes(1));
  EXPECT_TRUE(absl::IsDeadlineExceeded(client->GetTask(TaskId(0, 1, 0)).status()));
  EXPECT_TRUE(absl::IsDeadlineExceeded(client->Enqueue("q", "t", "").status()));
  EXPECT_LE(invocations, 1);
  release.set_value();
  EXPECT_EQ(waited.get().value().result, "Bearer secret");
}

TEST(PlaintextTokenTest, OnlyLoopbackTargetsAreLocal) {
  for (const char* target :
       {"localhost:1", "127.8.0.1:1", "[::1]:1", "0.0.0.0:1", "[::]:1", "unix:/a", "dns:///localhost:1"}) {
    EXPECT_TRUE(IsLoopbackTarget(target)) << target;
  }
  for (const char* target :
       {"127.0.0.1.invalid:1", "localhost.invalid:1", "192.0.2.1:1", "ipv4:127.0.0.1:1,192.0.2.1:1"}) {
    EXPECT_FALSE(IsLoopbackTarget(target)) << target;
  }
}

absl::StatusOr<std::shared_ptr<Route>> OpenWithToken(const std::string& broker, std::optional<bool> tls = {}) {
  ChannelOptions options;
  options.broker = broker;
  options.token = "secret";
  options.tls.enabled = tls;
  return Route::Open(options);
}

TEST(PlaintextTokenTest, AnotherMachineNeedsTlsOrConsent) {
  const std::string brokers = "localhost:1,broker.invalid:1";
  EXPECT_THAT(OpenWithToken(brokers).status().ToString(), HasSubstr("PENSTOCK_TLS=0"));
  EXPECT_TRUE(OpenWithToken(brokers, true).ok());
  EXPECT_TRUE(OpenWithToken(brokers, false).ok());
  setenv("PENSTOCK_TLS", "0", 1);
  EXPECT_TRUE(OpenWithToken(brokers).ok());
  unsetenv("PENSTOCK_TLS");
}

TEST(PlaintextTokenTest, ARedirectToAnotherMachineIsNotFollowed) {
  const std::shared_ptr<Route> route = OpenWithToken("127.0.0.1:1").value();
  route->OnFailure(route->Current(), NotLeader("not the leader", "broker.invalid:1"));
  EXPECT_EQ(route->Current()->broker(), "127.0.0.1:1");
}

}  // namespace penstock::token_test
