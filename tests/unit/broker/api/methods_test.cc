#include "broker/api/methods.h"

#include <set>
#include <string>
#include <string_view>

#include "broker/api/access/claims.h"
#include "broker/api/route.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/descriptor.pb.h"
#include "gtest/gtest.h"
#include "penstock/v1/access_service.pb.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/broadcast_service.pb.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/file_service.pb.h"
#include "penstock/v1/output_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/source_service.pb.h"
#include "penstock/v1/stats_service.pb.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"
#include "penstock/v1/worker_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker {
namespace {

// A method that is in the contract and not in the table would be answered by nobody, and have no right.
TEST(MethodsTest, TheTableIsTheContract) {
  size_t count = 0;
  for (const auto* file : {v1::EnqueueRequest::descriptor()->file(), v1::WorkRequest::descriptor()->file(),
                           v1::GetStatusRequest::descriptor()->file(), v1::GetScheduleRequest::descriptor()->file(),
                           v1::GetThrottleRequest::descriptor()->file(), v1::GetStatsRequest::descriptor()->file(),
                           v1::GetBulkJobRequest::descriptor()->file(), v1::GetCallerRequest::descriptor()->file(),
                           v1::GetClusterRequest::descriptor()->file(), v1::GetWorkflowRequest::descriptor()->file(),
                           v1::GetCursorRequest::descriptor()->file(), v1::ReadBroadcastRequest::descriptor()->file(),
                           v1::EmitRequest::descriptor()->file(), v1::ReadFileRequest::descriptor()->file()}) {
    ASSERT_EQ(file->service_count(), 1) << file->name();
    for (int i = 0; i < file->service(0)->method_count(); ++i, ++count) {
      const google::protobuf::MethodDescriptor& contract = *file->service(0)->method(i);
      SCOPED_TRACE(contract.full_name());
      const Method* method = FindMethod(contract.full_name());
      ASSERT_NE(method, nullptr);
      const bool streams = contract.client_streaming() || contract.server_streaming();
      EXPECT_EQ(method->run == nullptr, streams);
      EXPECT_EQ(method->open != nullptr, contract.server_streaming() && !contract.client_streaming());
      // By this option generated clients, and the web port, know what may be asked by GET.
      const bool by_get = contract.options().idempotency_level() == google::protobuf::MethodOptions::NO_SIDE_EFFECTS;
      EXPECT_EQ(by_get, !streams && !method->changes);
      EXPECT_EQ(method->request->GetDescriptor(), contract.input_type());
      EXPECT_EQ(method->response->GetDescriptor(), contract.output_type());
    }
  }
  EXPECT_EQ(count, Methods().size());
  EXPECT_EQ(FindMethod("penstock.v1.TaskService.Nothing"), nullptr);
}

TEST(MethodsTest, WhatOnlyReadsChangesNothing) {
  for (const Method& method : Methods()) {
    const std::string name(method.name.substr(method.name.rfind('.') + 1));
    const bool asks = name.starts_with("Get") || name.starts_with("List") || method.right == Right::kRead;
    EXPECT_FALSE(asks && method.changes) << name;
  }
}

TEST(MethodsTest, EveryScopeNamesItsQueuesOrStatesItsFilter) {
  std::set<std::string_view> without_queue;
  for (const Method& method : Methods()) {
    SCOPED_TRACE(method.name);
    ASSERT_NE(method.scope.claim, nullptr);
    const Claim claim = ClaimOf(method, *method.request);
    if (method.scope.visibility == ScopeRule::Visibility::kClaimedQueues && claim.queues.empty() && !claim.subject) {
      without_queue.insert(method.name.substr(method.name.rfind('.') + 1));
    }
    EXPECT_FALSE(method.scope.filter != nullptr && method.run == nullptr) << "filters do not apply to streams";
    EXPECT_FALSE(method.shared && method.scope.visibility == ScopeRule::Visibility::kFilteredByHandler)
        << "the handler of a shared response does not know its caller";
  }
  // These requests have a list of queues, which is empty here.
  EXPECT_EQ(without_queue, (std::set<std::string_view>{"EnqueueMany", "EnqueueStream", "GetDemand", "Lease", "Work"}));
}

TEST(MethodsTest, EveryRouteMatchesItsRequest) {
  using Kind = RouteRule::Kind;
  for (const Method& method : Methods()) {
    SCOPED_TRACE(method.name);
    const RouteRule& route = method.route;
    const Claim claim = ClaimOf(method, *method.request);
    EXPECT_EQ(route.kind == Kind::kTask, claim.subject && claim.subject->type->name == kTaskResource.name);
    EXPECT_EQ(route.kind == Kind::kPartitionField || route.kind == Kind::kLocalMember,
              method.request->GetDescriptor()->FindFieldByName("partition") != nullptr);
    EXPECT_EQ(route.kind == Kind::kExistingName || route.kind == Kind::kNewName, route.lookup != nullptr);
    EXPECT_FALSE(route.lookup != nullptr && MethodFor(*route.lookup(*method.request).request).changes)
        << "a lookup runs without a permission check";
    EXPECT_FALSE(method.run == nullptr && (route.merge != nullptr || route.lookup != nullptr))
        << "a stream goes to one partition";
  }
}

}  // namespace
}  // namespace penstock::broker
