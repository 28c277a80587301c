// Client::Call. tests/languages/cases/call.yaml covers tokens, deadlines, lost responses and leader redirects.

#include <filesystem>
#include <memory>
#include <string>

#include "broker/test_broker.h"
#include "client/client.h"
#include "client/fake_client.h"
#include "common/status_details.h"
#include "gmock/gmock.h"
#include "google/protobuf/descriptor.h"
#include "gtest/gtest.h"
#include "tests/support/project_paths.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;

class GenericCallTest : public ::testing::Test {
 protected:
  const std::unique_ptr<TestBroker> broker_ = TestBroker::Start().value();
  const std::unique_ptr<Client> client_ = Client::Connect(broker_->address()).value();
};

TEST_F(GenericCallTest, ReturnsTheResponseAsJson) {
  EXPECT_EQ(client_->Call("AdminService.ListQueues", "").value(), "{}");
  ASSERT_TRUE(client_->Call("AdminService.CreateQueue", R"({"queue": {"name": "mail"}})").ok());
  EXPECT_THAT(client_->Call("/penstock.v1.AdminService/ListQueues", "{}").value(), HasSubstr(R"("name":"mail")"));
  EXPECT_EQ(FieldOf(client_->Call("AdminService.GetQueue", "{}").status()), "name");
}

TEST_F(GenericCallTest, KnowsEveryRpcOfTheApi) {
  int rpcs = 0;
  for (const auto& entry : std::filesystem::directory_iterator(SourcePath("proto/penstock/v1"))) {
    const std::string name = "penstock/v1/" + entry.path().filename().string();
    SCOPED_TRACE(name + " needs an anchor in client/generic_call.cc");
    const auto* file = google::protobuf::DescriptorPool::generated_pool()->FindFileByName(name);
    ASSERT_NE(file, nullptr);
    for (int i = 0; i < file->service_count(); ++i) {
      for (int j = 0; j < file->service(i)->method_count(); ++j, ++rpcs) {
        const auto& rpc = *file->service(i)->method(j);
        EXPECT_THAT(client_->Call(rpc.full_name(), R"({"noSuchField": 1})").status().ToString(),
                    HasSubstr(rpc.client_streaming() || rpc.server_streaming() ? "streaming" : "noSuchField"));
      }
    }
  }
  EXPECT_GT(rpcs, 0);
}

TEST_F(GenericCallTest, RejectsAnInvalidRequestWithoutABroker) {
  broker_->Stop();
  for (const char* json : {"[]", "null", "{", "{} {}", "{pageSize: 1}", R"({"pageSize": "many"})",
                           R"({"pageSize": true})", R"({"pageSize": [1]})", R"({"pageSize": {}})", R"({"filter": 1})",
                           R"({"filter": [{}]})", R"({"unknown": null})"}) {
    EXPECT_EQ(FieldOf(client_->Call("TaskService.ListTasks", json).status()), "request") << json;
  }
}

TEST_F(GenericCallTest, IsUnimplementedInTheFake) {
  EXPECT_TRUE(absl::IsUnimplemented(FakeClient().Call("AdminService.ListQueues", "{}").status()));
}

}  // namespace
}  // namespace penstock
