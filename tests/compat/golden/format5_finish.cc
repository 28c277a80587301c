#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/compat/golden/api_client.h"
#include "tests/compat/golden/format5.h"

namespace penstock::broker::golden {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Deletes the visible messages, and returns their bodies.
std::vector<std::string> Consume(ApiClient& client, const std::string& queue) {
  std::vector<std::string> bodies;
  for (const auto& [receipt, message] : client.ReceiveMessages(queue)) {
    EXPECT_EQ(client.UseReceipt(queue, receipt), pull::ReceiptResult::kApplied);
    bodies.push_back(message.body());
  }
  return bodies;
}

// Completes the task with its payload, and returns that.
std::string Echo(ApiClient& client, Handle lease) {
  std::string payload = client.Get(lease.task).spec().payload();
  client.Complete(lease, payload);
  return payload;
}

void ContinueStandardQueue(ApiClient& client, const Handles& handles) {
  const auto visible = client.ReceiveMessages("standard");
  ASSERT_EQ(visible.size(), 1u);
  const auto& [receipt, message] = visible.front();
  EXPECT_EQ(message.body(), "released");
  ASSERT_EQ(message.message_attributes_size(), 1);
  EXPECT_EQ(message.message_attributes(0).value().binary_value(), "\377");
  std::map<std::string, std::string> attributes;
  for (const auto& pair : message.attributes()) attributes[pair.name()] = pair.value();
  EXPECT_EQ(attributes["ApproximateReceiveCount"], "2");
  EXPECT_EQ(attributes["ApproximateFirstReceiveTimestamp"], attributes.at("SentTimestamp"));
  // The messages in the directories of format 6 have no sender, as their dumps show.
  EXPECT_EQ(attributes["SenderId"],
            client.Get(receipt.task).spec().headers().contains("penstock-sqs-sender") ? "ann" : "");
  EXPECT_EQ(client.UseReceipt("standard", receipt), pull::ReceiptResult::kApplied);
  EXPECT_EQ(client.UseReceipt("standard", handles.at("sqs.standard")), pull::ReceiptResult::kApplied);
}

void FinishFifoQueue(ApiClient& client, const Handles& handles) {
  const std::string queue = "ordered.fifo";
  EXPECT_EQ(client.SendMessage(queue, "message_body: '1' message_group_id: 'g'"), handles.at("sqs.fifo.1").task);
  EXPECT_EQ(client.UseReceipt(queue, handles.at("sqs.fifo.1")), pull::ReceiptResult::kApplied);
  EXPECT_THAT(Consume(client, queue), IsEmpty());
  EXPECT_EQ(client.UseReceipt(queue, handles.at("sqs.fifo.2"), 0), pull::ReceiptResult::kApplied);
  EXPECT_THAT(Consume(client, queue), ElementsAre("2", "3"));
}

void RepeatPoll(ApiClient& client, const Handles& handles) {
  const std::vector<Handle> leases = client.Poll("pull", "work", kPollRequest);
  ASSERT_EQ(leases.size(), 1u);
  EXPECT_EQ(leases.front().token, handles.at("pull.held").token);
  EXPECT_EQ(Echo(client, leases.front()), "held");
}

void ContinueGraphs(ApiClient& client, const Handles& handles) {
  client.Complete(handles.at("graph.item"), "new");
  client.Complete(client.Take("graphs", "item"), "retried");
  client.Complete(client.Take("graphs", "leaf"), "new");
  client.Signal(handles.at("graph").task, "approved", "new");

  client.Call(RetryWorkflowCommand{Ticket(), handles.at("graph.dead").task, ""});
  Echo(client, client.Take("chains"));
  EXPECT_EQ(client.Get(handles.at("graph.dead").task).result(), "old");

  EXPECT_EQ(client.Get(handles.at("graph.cancelled").task).state(), v1::TASK_STATE_BLOCKED);
  client.Complete(handles.at("graph.cancelled.child"), "new");
  EXPECT_EQ(client.Get(handles.at("graph.cancelled").task).state(), v1::TASK_STATE_CANCELLED);
}

// Replays the stored steps, completes the handler, and returns the results of the step that it waited for.
std::vector<std::string> Replay(ApiClient& client, Handle run) {
  EXPECT_EQ(client.ApplyStep(run, "name: 'small' run { result { data: 'new' } }").result().data(), "old");
  EXPECT_THAT(client.StepResults(run, "large"), ElementsAre(LargeValue()));
  std::vector<std::string> results = client.StepResults(run, "wait");
  client.Complete(run, "new");
  EXPECT_EQ(client.Get(run.task).result(), "new");
  return results;
}

void ContinueDurableHandlers(ApiClient& client, const Handles& handles) {
  client.ApplyStep(handles.at("handler.running"), "name: 'wait' signal { name: 'early' }");
  EXPECT_THAT(Replay(client, handles.at("handler.running")), ElementsAre("old"));
  client.Signal(handles.at("handler.signal").task, "go", "new");
  EXPECT_THAT(Replay(client, client.Take("handlers", "signal")), ElementsAre("new"));
  client.Complete(client.Take("handlers", "child"), "new");
  EXPECT_THAT(Replay(client, client.Take("handlers", "call")), ElementsAre("new"));
  client.Complete(client.Take("handlers", "second"), "new");
  EXPECT_THAT(Replay(client, client.Take("handlers", "map")), ElementsAre("old", "new"));
}

void FinishCallbacks(ApiClient& client, const Handles& handles) {
  const auto finish = [&](const std::string& name) {
    const Handle run = client.Take("callbacks");
    client.Complete(run, client.OpenCallback(run, kCallbackId + 1).outcome().complete().data());
    return client.Get(handles.at(name).task).result();
  };
  EXPECT_EQ(finish("callback.arrived"), "old");
  client.FinishCallback(handles.at("callback.waiting").task, kCallbackId, "new");
  EXPECT_EQ(finish("callback.waiting"), "new");
}

void FinishDeadLettersAndEvents(ApiClient& client, const Handles& handles) {
  EXPECT_THAT(Echo(client, client.Take("events")), HasSubstr("OldError"));
  client.Fail(handles.at("routed.running"), "NewError");
  EXPECT_EQ(client.Get(handles.at("routed.running").task).spec().queue(), "failed");
  EXPECT_THAT(Echo(client, client.Take("events")), HasSubstr("NewError"));
  client.Call(MoveTaskCommand{Ticket(), handles.at("routed.old").task, "failed", ""});
  Echo(client, client.Take("routed"));
  EXPECT_THAT(Echo(client, client.Take("events")), HasSubstr(R"("result":"old")"));
}

void ReadCache(ApiClient& client) {
  const auto cached = [&](const std::string& key) {
    const result_cache::LookupReply lookup = client.EnqueueCached("cached", key);
    return lookup.cached ? lookup.cached->result : "no result";
  };
  EXPECT_EQ(cached("kept"), "old");
  EXPECT_EQ(client.EnqueueCached("cached", "pending").status, result_cache::LookupStatus::kJoined);
  client.Complete(client.Take("cached"), "new");
  EXPECT_EQ(cached("pending"), "new");
  EXPECT_EQ(cached("invalidated"), "no result");
}

void ContinueCursor(ApiClient& client) {
  const Reply reply = client.Call(cursors::CursorCommand{Ticket(), cursors::Verb::kGet, "imports", "file"});
  const cursors::Cursor& cursor = std::get<cursors::Page>(reply.value).items.at(0);
  EXPECT_EQ(cursor.value, "old");
  EXPECT_GT(client.AdvanceCursor("queue: 'imports' name: 'file' expected_version: " + std::to_string(cursor.version)),
            cursor.version);
}

// Two sleeps, a pull lease, an open circuit and a delayed message.
void PassDeadlines(SteppedBroker& broker, ApiClient& client, const Handles& handles) {
  for (const char* queue : {"graphs", "handlers", "pull", "fragile", "standard"}) {
    EXPECT_THAT(client.Poll(queue), IsEmpty()) << queue;
  }
  for (int minute = 0; minute < 22; ++minute) broker.Advance(kMinute);

  Echo(client, client.Take("graphs"));
  EXPECT_EQ(client.Get(handles.at("graph").task).result(),
            R"({"a":")" + LargeValue() + R"(","b":["old","new","retried"],"c":"new","d":"new","e":"old"})");
  Replay(client, client.Take("handlers"));
  for (const auto& [queue, name] : {std::pair("pull", "pull.abandoned"), std::pair("fragile", "breaker.held")}) {
    client.Complete(client.Take(queue), "new");
    EXPECT_EQ(client.Get(handles.at(name).task).result(), "new") << name;
  }
  EXPECT_THAT(Consume(client, "standard"), ElementsAre("delayed"));
}

}  // namespace

void FinishFormat5Work(SteppedBroker& broker, const Handles& handles) {
  broker.Advance(SteppedBroker::Options().reclaim_window);
  ApiClient client(broker);
  ContinueStandardQueue(client, handles);
  FinishFifoQueue(client, handles);
  RepeatPoll(client, handles);
  ContinueGraphs(client, handles);
  ContinueDurableHandlers(client, handles);
  FinishCallbacks(client, handles);
  FinishDeadLettersAndEvents(client, handles);
  ReadCache(client);
  ContinueCursor(client);
  PassDeadlines(broker, client, handles);
}

}  // namespace penstock::broker::golden
