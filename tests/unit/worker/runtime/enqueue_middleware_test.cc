#include "client/fake_client.h"
#include "client/outbox/enqueue.h"
#include "client/trace_context.h"
#include "common/status.h"
#include "tests/support/temp_folder.h"
#include "tests/unit/worker/runtime/library_fixture.h"

namespace penstock::library_test {

class EnqueueMiddlewareTest : public LibraryTest {
 protected:
  EnqueueMiddlewareTest() {
    client_ = Client::Connect({.broker = broker_->address(), .spool_dir = spool_.path(), .enqueue_middleware = chain_})
                  .value();
  }
  ~EnqueueMiddlewareTest() override { client_.reset(); }

  // Appends, so that a second application shows.
  static EnqueueMiddleware Mark(char letter) {
    return [letter](NewTask& task) {
      task.options.headers["mark"] += letter;
      return task.type == "banned" ? absl::InvalidArgumentError("banned type") : absl::OkStatus();
    };
  }
  RawHandler Recorder() {
    return [this](TaskContext& context, std::string_view payload) {
      auto headers = context.headers();
      events_.Add(std::string(payload) + "=" + headers["mark"]);
      return Outcome::Done();
    };
  }
  void ExpectMarkedOnce(const std::vector<std::string>& payloads) {
    for (const std::string& payload : payloads) {
      ASSERT_TRUE(events_.Await(payload + "=")) << payload;
      EXPECT_THAT(events_.With(payload + "="), ElementsAre(payload + "=ab"));
    }
  }
  static NewTask Leaf(const char* payload) { return {"q", "t", payload}; }

  const testing::TempFolder spool_;
  const std::vector<EnqueueMiddleware> chain_ = {Mark('a'), Mark('b')};
};

TEST_F(EnqueueMiddlewareTest, AppliesOnceToEveryCallOfAClient) {
  broker_->Stop();
  ASSERT_FALSE(client_->EnqueueOrSpool(Leaf("spooled")).value().has_value());
  broker_->Resume();
  ASSERT_TRUE(client_->FlushSpool(kLong).ok());
  Worker worker(options_);
  worker.RegisterRaw("t", Recorder());
  ASSERT_TRUE(worker.Start().ok());
  EXPECT_TRUE(client_->Enqueue("q", "t", "blocking").ok());
  EXPECT_TRUE(client_->EnqueueFuture(Leaf("async")).get().ok());
  EXPECT_TRUE(client_->EnqueueMany({Leaf("first"), Leaf("second")}).ok());
  EXPECT_TRUE(client_->AdvanceCursor({.queue = "q", .name = "c", .value = "1"}, {Leaf("cursor")}).ok());
  EXPECT_TRUE(client_->Fetch(Leaf("fetched"), kLong).ok());
  const NewTask cached = {"q", "t", "cached", {.cache = CacheOptions{.ttl = absl::Hours(1)}}};
  EXPECT_TRUE(client_->Fetch(cached, kLong).ok());
  EXPECT_TRUE(client_->InvalidateCacheFor(cached).value());
  Workflow graph{.name = "outer"};
  graph.Add("a", Leaf("step")).Add("b", Workflow{.name = "inner"}.Add("c", Leaf("nested")).ToTask());
  graph.Add("d", {"q", "t", "own", {.headers = {{"mark", "mine"}}}});
  Finish(graph.ToTask("q"));
  ExpectMarkedOnce(
      {"spooled", "blocking", "async", "first", "second", "cursor", "fetched", "cached", "step", "nested"});
  EXPECT_THAT(events_.With("own"), ElementsAre("own=mine"));
}

TEST_F(EnqueueMiddlewareTest, ErrorFailsTheWholeCallAlsoInAFake) {
  FakeClient fake(chain_);
  for (Client* client : {client_.get(), static_cast<Client*>(&fake)}) {
    EXPECT_EQ(client->Enqueue("q", "banned", "").status().message(), "banned type");
    EXPECT_EQ(client->EnqueueMany({Leaf(""), NewTask{"q", "banned"}}).status().message(), "tasks[1]: banned type");
    const TaskId id = client->Enqueue(Leaf("")).value().id;
    EXPECT_TRUE(client->Flush(kLong).ok());
    EXPECT_EQ(client->GetTask(id, true).value().headers.at("mark"), "ab");
    EXPECT_EQ(client->ListTasks({.queue = "q"}).value().tasks.size(), 1);
  }
}

TEST_F(EnqueueMiddlewareTest, AppliesToOutboxRows) {
  const auto execute = [&](const outbox::Insert& row) {
    events_.Add(row.options);
    return absl::OkStatus();
  };
  const outbox::Transaction transaction = {.execute = execute, .enqueue_middleware = chain_};
  EXPECT_TRUE(outbox::EnqueueIn(transaction, Leaf("")).ok());
  EXPECT_FALSE(outbox::EnqueueIn(transaction, {"q", "banned"}).ok());
  EXPECT_THAT(events_.With(), ElementsAre(HasSubstr(R"("mark":"ab")")));
}

TEST_F(EnqueueMiddlewareTest, AppliesOnceToFollowUpsAndChildrenDespiteReplays) {
  const auto steps = [](TaskContext& context) -> absl::Status {
    RETURN_IF_ERROR(context.Step("body", [&] { return context.Enqueue(Leaf("stored")); }));
    RETURN_IF_ERROR(context.Call("call", Leaf("call")).status());
    RETURN_IF_ERROR(context.Map("map", std::vector{"item"}, Leaf).status());
    RETURN_IF_ERROR(context.Select("select", {SelectCase{"child", Leaf("case")}}).status());
    return context.Enqueue("q", "t", "follow-up");
  };
  options_.enqueue_middleware = chain_;
  Worker worker(options_);
  worker.RegisterRaw("t", Recorder());
  worker.RegisterRaw("parent", [&](TaskContext& context, std::string_view) {
    const absl::Status status = steps(context);
    return status.ok() ? Outcome::Done() : Outcome::FromStatus(status);
  });
  worker.RegisterRaw("careless", [](TaskContext& context, std::string_view) {
    EXPECT_TRUE(context.Defer("undo", Leaf("deferred")).ok());
    EXPECT_FALSE(context.Call("call", NewTask{"q", "banned"}).ok());
    return Outcome::Done();
  });
  ASSERT_TRUE(worker.Start().ok());
  EXPECT_EQ(Finish({"q", "parent"}).state, TaskState::kCompleted);
  EXPECT_EQ(Finish({"q", "careless"}).state, TaskState::kDead);
  ExpectMarkedOnce({"stored", "call", "item", "case", "follow-up", "deferred"});
}

thread_local std::string g_current_span;

TEST_F(EnqueueMiddlewareTest, PropagatesTheSpansOfATracingLibrary) {
  const std::string trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-";
  const EnqueueMiddleware inject = [](NewTask& task) {
    AddTrace(TraceContext{g_current_span}, &task.options.headers);
    return absl::OkStatus();
  };
  client_ = Client::Connect({.broker = broker_->address(), .enqueue_middleware = {inject}}).value();
  options_.enqueue_middleware = {inject};
  Worker worker(options_);
  worker.Use([&](TaskContext& context, std::string_view payload, const RawHandler& next) {
    events_.Add(context.type() + " " + TraceOf(context.headers()).traceparent);
    g_current_span = trace + "2222222222222222-01";
    return next(context, payload);
  });
  worker.RegisterRaw("child", Succeed);
  worker.RegisterRaw("parent", [](TaskContext& context, std::string_view) {
    EXPECT_TRUE(context.Enqueue("q", "child", "").ok());
    return Outcome::Done();
  });
  ASSERT_TRUE(worker.Start().ok());
  g_current_span = trace + "1111111111111111-01";
  Finish({"q", "parent"});
  ASSERT_TRUE(events_.Await("child"));
  EXPECT_THAT(events_.With(), ElementsAre("parent " + g_current_span, "child " + trace + "2222222222222222-01"));
}

}  // namespace penstock::library_test
