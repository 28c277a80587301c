// What the client adds to a request, or checks before it sends one.

#include <memory>
#include <string>
#include <vector>

#include "client/client.h"
#include "common/mutex.h"
#include "grpcpp/grpcpp.h"
#include "gtest/gtest.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "tests/support/protocol_service.h"

namespace penstock::request_guards_test {

class RequestGuardsTest : public ::testing::Test, public v1::TaskService::Service {
 protected:
  RequestGuardsTest() {
    int port = 0;
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    server_ = builder.RegisterService(this).RegisterService(&protocol_).BuildAndStart();
    client_ = Client::Connect("127.0.0.1:" + std::to_string(port)).value();
  }

  grpc::Status CancelTask(grpc::ServerContext*, const v1::CancelTaskRequest* request,
                          v1::CancelTaskResponse*) override {
    return FailFirst(request->request_id());
  }

  grpc::Status DeleteTask(grpc::ServerContext*, const v1::DeleteTaskRequest* request,
                          v1::DeleteTaskResponse*) override {
    return FailFirst(request->request_id());
  }

  grpc::Status FailFirst(const std::string& request_id) {
    MutexLock lock(mu_);
    request_ids_.push_back(request_id);
    return request_ids_.size() == 1 ? grpc::Status(grpc::UNAVAILABLE, "restarting") : grpc::Status::OK;
  }

  testing::ProtocolService protocol_;
  Mutex mu_;
  std::vector<std::string> request_ids_ ABSL_GUARDED_BY(mu_);
  std::unique_ptr<grpc::Server> server_;
  std::shared_ptr<Client> client_;
};

TEST_F(RequestGuardsTest, OnlyARetriedCancellationKeepsItsRequestId) {
  ASSERT_TRUE(client_->CancelTask(TaskId(0, 1, 0)).ok());
  ASSERT_TRUE(client_->CancelTask(TaskId(0, 1, 0)).ok());
  MutexLock lock(mu_);
  ASSERT_EQ(request_ids_.size(), 3);
  EXPECT_EQ(request_ids_[0], request_ids_[1]);
  EXPECT_NE(request_ids_[1], request_ids_[2]);
}

TEST_F(RequestGuardsTest, OnlyARetriedDeletionKeepsItsRequestIdAndADryRunSendsNone) {
  EXPECT_TRUE(absl::IsUnimplemented(client_->DeleteTaskById(TaskId(0, 1, 0), {.dry_run = true}).status()));
  ASSERT_TRUE(client_->DeleteTasksByKey("q", "k").ok());
  ASSERT_TRUE(client_->DeleteTasksByKey("q", "k").ok());
  MutexLock lock(mu_);
  ASSERT_EQ(request_ids_.size(), 3);
  EXPECT_EQ(request_ids_[0], request_ids_[1]);
  EXPECT_NE(request_ids_[1], request_ids_[2]);
}

TEST_F(RequestGuardsTest, AnEmptyTagDoesNotDeleteAllCompletedTasks) {
  const TaskFilter filter{.queue = "q", .states = {TaskState::kCompleted}, .tag = ""};
  EXPECT_TRUE(
      absl::IsInvalidArgument(client_->Bulk().Start({.action = BulkAction::kDelete, .filter = filter}).status()));
}

TEST_F(RequestGuardsTest, AnEmptyConditionDoesNotSelectAWholeQueue) {
  for (const TaskFilter& filter :
       {TaskFilter{.queue = "q", .group = ""}, TaskFilter{.queue = "q", .parent = TaskId()},
        TaskFilter{.queue = "q", .parent = ""}, TaskFilter{.queue = "q", .start_create_time = absl::Time()}}) {
    EXPECT_TRUE(absl::IsInvalidArgument(client_->Bulk().Start({.filter = filter}).status()));
  }
  EXPECT_TRUE(absl::IsUnimplemented(client_->Bulk().Start({.filter = {.queue = "q"}, .all = true}).status()));
}

TEST_F(RequestGuardsTest, AZeroExpiryFailsTheEnqueue) {
  EXPECT_TRUE(absl::IsInvalidArgument(client_->Enqueue("q", "t", "", {.expire_time = absl::Time()}).status()));
}

}  // namespace penstock::request_guards_test
