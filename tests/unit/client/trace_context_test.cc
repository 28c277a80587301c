#include "client/trace_context.h"

#include <thread>

#include "client/fake_client.h"
#include "gmock/gmock.h"
#include "grpcpp/server.h"
#include "grpcpp/server_builder.h"
#include "gtest/gtest.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "tests/support/protocol_service.h"

namespace penstock {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;

constexpr char kOuter[] = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
constexpr char kInner[] = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00";

// The headers of the task that an enqueue without any makes.
std::map<std::string, std::string> HeadersOfNext(std::map<std::string, std::string> headers = {}) {
  FakeClient client;
  EXPECT_TRUE(client.Enqueue("q", "t", "", {.headers = std::move(headers)}).ok());
  return client.Enqueued().front().task.options.headers;
}

TEST(TraceContextTest, AnEnqueueCarriesTheTraceOfItsThread) {
  EXPECT_THAT(HeadersOfNext(), IsEmpty());
  {
    const TraceScope outer({kOuter, "vendor=1"});
    EXPECT_THAT(HeadersOfNext(), ElementsAre(Pair("traceparent", kOuter), Pair("tracestate", "vendor=1")));
    {
      const TraceScope inner({kInner, ""});
      EXPECT_THAT(HeadersOfNext(), ElementsAre(Pair("traceparent", kInner)));
    }
    EXPECT_THAT(HeadersOfNext({{"traceparent", "mine"}}), ElementsAre(Pair("traceparent", "mine")));
    std::thread([] { EXPECT_THAT(HeadersOfNext(), IsEmpty()); }).join();
  }
  EXPECT_THAT(HeadersOfNext(), IsEmpty());
}

// A broker that takes everything, and keeps it.
class StreamedTasks : public v1::TaskService::Service {
 public:
  grpc::Status EnqueueStream(
      grpc::ServerContext*,
      grpc::ServerReaderWriter<v1::EnqueueStreamResponse, v1::EnqueueStreamRequest>* stream) override {
    v1::EnqueueStreamRequest frame;
    while (stream->Read(&frame)) {
      v1::EnqueueStreamResponse response;
      response.set_frame_number(frame.frame_number());
      for (const v1::TaskSpec& task : frame.tasks()) {
        tasks.push_back(task);
        response.add_results()->set_task_id(TaskId(0, 1, static_cast<uint32_t>(tasks.size())).ToString());
      }
      stream->Write(response);
    }
    return grpc::Status::OK;
  }
  std::vector<v1::TaskSpec> tasks;  // of one stream
};

TEST(TraceContextTest, ItReachesTheBroker) {
  StreamedTasks broker;
  testing::ProtocolService protocol;
  int port = 0;
  grpc::ServerBuilder builder;
  builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
  builder.RegisterService(&broker);
  builder.RegisterService(&protocol);
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  std::unique_ptr<Client> client = Client::Connect("127.0.0.1:" + std::to_string(port)).value();
  {
    const TraceScope scope({kOuter, ""});
    EXPECT_TRUE(client->Enqueue("q", "t", "").ok());
    EXPECT_TRUE(client->EnqueueMany({{"q", "t"}, {"q", "t"}}).ok());
  }
  EXPECT_TRUE(client->Enqueue("q", "t", "").ok());
  client.reset();
  server->Shutdown();
  ASSERT_EQ(broker.tasks.size(), 4u);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(broker.tasks[i].headers().at("traceparent"), kOuter) << i;
  EXPECT_TRUE(broker.tasks[3].headers().empty());
}

TEST(TraceContextTest, ATracingLibraryIsAskedFirst) {
  const TraceScope scope({kOuter, "vendor=1"});
  TraceContext current = {kInner, ""};
  SetTraceSource([&] { return current; });
  EXPECT_THAT(HeadersOfNext(), ElementsAre(Pair("traceparent", kInner)));
  current = {};
  EXPECT_EQ(HeadersOfNext()["traceparent"], kOuter) << "it has no span just now";
  current = {"nonsense", ""};
  EXPECT_EQ(HeadersOfNext()["traceparent"], kOuter);
  SetTraceSource(nullptr);
  current = {kInner, ""};
  EXPECT_EQ(HeadersOfNext()["traceparent"], kOuter);
}

TEST(TraceContextTest, WhatIsNoTraceparentIsNoTrace) {
  const auto is_trace = [](const std::string& text) { return !ToTraceContext(text, "").traceparent.empty(); };
  EXPECT_TRUE(is_trace(kOuter));
  EXPECT_TRUE(is_trace("cc" + std::string(kOuter).substr(2) + "-later"));
  EXPECT_FALSE(is_trace(std::string(kOuter) + "-later")) << "version 00 has nothing more";
  EXPECT_FALSE(is_trace(""));
  EXPECT_FALSE(is_trace(std::string(kOuter).substr(1)));
  EXPECT_FALSE(is_trace("ff" + std::string(kOuter).substr(2)));
  EXPECT_FALSE(is_trace("00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01"));
  EXPECT_FALSE(is_trace("00-" + std::string(32, '0') + "-00f067aa0ba902b7-01"));
  EXPECT_FALSE(is_trace("cc" + std::string(kOuter).substr(2) + "-\xff"));
}

TEST(TraceContextTest, AStateThatIsTooLongOrNoTextIsLeftOut) {
  EXPECT_EQ(ToTraceContext(kOuter, "a=1,b=2").tracestate, "a=1,b=2");
  EXPECT_EQ(ToTraceContext(kOuter, std::string(513, 'a')).tracestate, "");
  EXPECT_EQ(ToTraceContext(kOuter, "a=\n").tracestate, "");
}

}  // namespace
}  // namespace penstock
