// What the client adds to a request, or checks before it sends one.

#include <memory>
#include <string>
#include <vector>

#include "client/client.h"
#include "common/mutex.h"
#include "grpcpp/grpcpp.h"
#include "gtest/gtest.h"
#include "penstock/v1/task_service.grpc.pb.h"

namespace penstock::request_guards_test {

class RequestGuardsTest : public ::testing::Test, public v1::TaskService::Service {
 protected:
  RequestGuardsTest() {
    int port = 0;
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    server_ = builder.RegisterService(this).BuildAndStart();
    client_ = Client::Connect("127.0.0.1:" + std::to_string(port)).value();
  }

  // Ignores the filter, like a broker that predates workflows.
  grpc::Status ListTasks(grpc::ServerContext*, const v1::ListTasksRequest*, v1::ListTasksResponse*) override {
    return grpc::Status::OK;
  }

  grpc::Status CancelTask(grpc::ServerContext*, const v1::CancelTaskRequest* request,
                          v1::CancelTaskResponse*) override {
    MutexLock lock(mu_);
    request_ids_.push_back(request->request_id());
    return request_ids_.size() == 1 ? grpc::Status(grpc::UNAVAILABLE, "restarting") : grpc::Status::OK;
  }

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

TEST_F(RequestGuardsTest, ABulkFilterThatTheBrokerWouldIgnoreIsRejected) {
  const auto job =
      client_->Call("BulkService.StartBulkJob", R"({"spec": {"filter": {"queue": "q", "workflows": true}}})");
  EXPECT_EQ(job.status().message(), "the broker does not support workflows; upgrade it");
}

}  // namespace penstock::request_guards_test
