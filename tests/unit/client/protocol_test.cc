// The client refuses an older broker before it sends any request.

#include <atomic>
#include <future>
#include <memory>
#include <string>

#include "client/client.h"
#include "common/status_details.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/temp_folder.h"
#include "tests/unit/client/scripted_broker.h"

namespace penstock::protocol_test {
namespace {

const TaskId kTask(0, 1, 0);
constexpr absl::Duration kTimeout = absl::Minutes(1);

class ProtocolTest : public ::testing::Test {
 protected:
  ProtocolTest() {
    broker_.on_call = [this](const std::string&) {
      ++requests_;
      return restarts_.exchange(false) ? Restart() : grpc::Status::OK;
    };
    broker_.on_stream = [this](testing::ScriptedBroker::Stream* stream) {
      for (v1::EnqueueStreamRequest frame; stream->Read(&frame); ++requests_) {
        stream->Write(testing::ScriptedBroker::Accept(frame));
      }
      return grpc::Status::OK;
    };
    options_.broker = broker_.address();
    options_.timeout = kTimeout;
  }

  // An older broker takes the address.
  grpc::Status Restart() {
    broker_.protocol.code = grpc::StatusCode::UNIMPLEMENTED;
    return {grpc::StatusCode::UNAVAILABLE, "restarting"};
  }

  static void ExpectRefusal(const absl::Status& status) {
    EXPECT_TRUE(absl::IsFailedPrecondition(status)) << status;
    EXPECT_TRUE(IsBrokerOlder(status)) << status;
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr("upgrade the broker first"));
  }

  static void ExpectEachKindOfCallToBeRefused(Client& client) {
    ExpectRefusal(client.Enqueue("q", "t", "").status());
    ExpectRefusal(client.GetTask(kTask).status());
    ExpectRefusal(client.Call("TaskService.GetTask", "{}").status());
    ExpectRefusal(client.WaitTask(kTask, kTimeout).status());
    ExpectRefusal(client.WaitFuture(kTask, kTimeout).get().status());
    std::promise<absl::Status> watched;
    const auto watch = client.Watch(kTask, [&](const auto& task) { watched.set_value(task.status()); });
    ExpectRefusal(watched.get_future().get());
  }

  std::atomic<int> requests_ = 0;
  std::atomic<bool> restarts_ = false;  // at the next unary request
  testing::ScriptedBroker broker_;
  ClientOptions options_;
};

TEST_F(ProtocolTest, ABrokerWithoutTheMethodGetsNoRequest) {
  broker_.protocol.code = grpc::StatusCode::UNIMPLEMENTED;
  ExpectEachKindOfCallToBeRefused(*Client::Connect(options_).value());
  EXPECT_EQ(requests_, 0);
}

TEST_F(ProtocolTest, ABrokerWithALowerNumberGetsNoRequestUntilItIsUpgraded) {
  broker_.protocol.number = kProtocol - 1;
  const std::unique_ptr<Client> client = Client::Connect(options_).value();
  ExpectEachKindOfCallToBeRefused(*client);
  EXPECT_EQ(requests_, 0);
  broker_.protocol.number = kProtocol + 1;
  EXPECT_EQ(client->Enqueue("q", "t", "").status(), absl::OkStatus());
}

TEST_F(ProtocolTest, AConnectionIsCheckedOnce) {
  const std::unique_ptr<Client> client = Client::Connect(options_).value();
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(client->GetTask(kTask).ok());
    EXPECT_TRUE(client->WaitTask(kTask, kTimeout).ok());
    EXPECT_TRUE(client->Enqueue("q", "t", "").ok());
  }
  EXPECT_EQ(broker_.protocol.checks, 1);
}

TEST_F(ProtocolTest, ARetryIsNotSentToAnOlderBrokerAtTheSameAddress) {
  restarts_ = true;
  ExpectRefusal(Client::Connect(options_).value()->GetTask(kTask).status());
  EXPECT_EQ(requests_, 1);
}

TEST_F(ProtocolTest, SpooledTasksWaitForTheUpgrade) {
  const testing::TempFolder directory;
  options_.spool_dir = directory / "spool";
  options_.close_timeout = absl::ZeroDuration();
  broker_.protocol.code = grpc::StatusCode::UNAVAILABLE;
  const std::unique_ptr<Client> client = Client::Connect(options_).value();
  NewTask task;
  task.queue = "q";
  task.type = "t";
  ASSERT_EQ(client->EnqueueOrSpool(task).status(), absl::OkStatus());

  broker_.protocol.code = grpc::StatusCode::UNIMPLEMENTED;
  const absl::Status flushed = client->FlushSpool(kTimeout).status();
  EXPECT_THAT(std::string(flushed.message()), ::testing::HasSubstr("upgrade the broker first"));
  const SpoolStatus status = client->GetSpoolStatus().value();
  EXPECT_EQ(status.pending, 1u);
  EXPECT_EQ(status.failed, 0u);
}

}  // namespace
}  // namespace penstock::protocol_test
