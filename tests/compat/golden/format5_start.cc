#include "broker/model/throttle.h"
#include "fmt/format.h"
#include "tests/compat/golden/api_client.h"
#include "tests/compat/golden/format5.h"

namespace penstock::broker::golden {
namespace {

// One quarantined task, and one suspect.
void CrashWorkers(SteppedBroker& broker, ApiClient& client) {
  QueueSettingsChange settings;
  settings.max_crashes = 2;
  settings.retry_policy = RetryPolicy{.max_attempts = 20};
  client.CreateQueue("poison", settings);
  const auto crash = [&](TaskId task) {
    broker.Connect({"poison"}, {"work"}, 1);
    broker.Advance(kMinute);
    broker.Start(task);
    broker.CrashWorker();
  };
  const TaskId culprit = client.Enqueue("queue: 'poison' type: 'work' payload: 'quarantined'");
  while (client.Get(culprit).state() != v1::TASK_STATE_DEAD) crash(culprit);
  const TaskId suspect = client.Enqueue("queue: 'poison' type: 'work' payload: 'suspect'");
  crash(suspect);
  crash(suspect);
}

void StartGraphs(ApiClient& client, Handles& handles) {
  const TaskId graph = client.Enqueue(R"(
      queue: 'graphs' payload: '[1,2,3]' content_type: 'application/json'
      workflow {
        name: 'release'
        steps { name: 'first' task { type: 'first' } }
        steps { name: 'each' task { type: 'item' } for_each: '$input' }
        steps { name: 'nested' task { workflow { name: 'inner' steps { name: 'leaf' task { type: 'leaf' } } } } }
        steps { name: 'approve' signal: 'approved' timeout { seconds: 7200 } }
        steps { name: 'nap' sleep { seconds: 600 } }
        steps { name: 'note' signal: 'note' depends_on: 'nap' }
        steps {
          name: 'join' task { type: 'join' }
          inputs { key: 'a' value: 'first' } inputs { key: 'b' value: 'each' } inputs { key: 'c' value: 'nested' }
          inputs { key: 'd' value: 'approve' } inputs { key: 'e' value: 'note' }
        }
      })");
  handles["graph"] = {graph};
  client.Complete(client.Take("graphs", "first"), LargeValue());
  const std::vector<Handle> items = client.Poll("graphs", "item");
  client.Complete(items.at(0), "old");
  handles["graph.item"] = items.at(1);
  client.Fail(items.at(2), "Error");
  client.Signal(graph, "note", "old");

  const std::string chain = R"(
      queue: 'chains'
      workflow {
        name: 'chain'
        steps { name: 'first' task { type: 'first' } }
        steps { name: 'second' task { type: 'second' retry_policy { max_attempts: 1 } } input: 'first' }
      })";
  client.Enqueue(chain);
  client.Complete(client.Take("chains"), "old");
  client.Complete(client.Take("chains"), "old");

  handles["graph.dead"] = {client.Enqueue(chain)};
  client.Complete(client.Take("chains"), "old");
  client.Fail(client.Take("chains"), "Error");

  const TaskId cancelled = client.Enqueue(chain);
  handles["graph.cancelled"] = {cancelled};
  handles["graph.cancelled.child"] = client.Take("chains");
  client.Call(CancelTaskCommand{Ticket(), cancelled, "unwanted"});
}

void StartDurableHandlers(ApiClient& client, Handles& handles) {
  const auto start = [&](const std::string& type) {
    client.Enqueue(fmt::format("queue: 'handlers' type: '{}'", type));
    const Handle run = client.Take("handlers", type);
    client.ApplyStep(run, "name: 'small' run { result { data: 'old' } }");
    client.ApplyStep(run, "name: 'large' run { result { data: '" + LargeValue() + "' } }");
    return handles["handler." + type] = run;
  };
  const auto block = [&](const std::string& type, const std::string& action) {
    const Handle run = start(type);
    client.ApplyStep(run, "name: 'wait' " + action);
    client.Suspend(run, "wait");
  };
  client.Signal(start("running").task, "early", "old");
  block("sleep", "sleep { seconds: 600 }");
  block("signal", "signal { name: 'go' }");
  block("call", "call { queue: 'handlers' type: 'child' }");
  block("map", R"(map { tasks { queue: 'handlers' type: 'first' } tasks { queue: 'handlers' type: 'second' }
                        fingerprints: [0, 0] last: true })");
  client.Complete(client.Take("handlers", "first"), "old");
}

void StartCallbacks(ApiClient& client, Handles& handles) {
  for (const char* type : {"waiting", "arrived"}) {
    client.Enqueue(fmt::format("queue: 'callbacks' type: '{}'", type));
    const Handle run = client.Take("callbacks");
    client.OpenCallback(run, kCallbackId);
    client.Suspend(run, "callback");
    handles[fmt::format("callback.{}", type)] = run;
  }
  client.FinishCallback(handles.at("callback.arrived").task, kCallbackId, "old");
}

void StartPullLeases(ApiClient& client, Handles& handles) {
  client.Enqueue("queue: 'pull' type: 'work' payload: 'held'");
  handles["pull.held"] = client.Poll("pull", "work", kPollRequest).at(0);
  client.Enqueue("queue: 'pull' type: 'work' payload: 'abandoned'");
  handles["pull.abandoned"] = client.Take("pull");
}

void StartSqsMessages(ApiClient& client, Handles& handles) {
  client.CreateSqsQueue("standard", {{"VisibilityTimeout", "77"}, {"MessageRetentionPeriod", "86400"}});
  client.SendMessage("standard", "message_body: 'in flight'");
  handles["sqs.standard"] = client.ReceiveMessages("standard").at(0).receipt;
  client.SendMessage("standard", R"(
      message_body: 'released'
      message_attributes { name: 'raw' value { data_type: 'Binary' binary_value: '\377' } })");
  client.UseReceipt("standard", client.ReceiveMessages("standard").at(0).receipt, 0);
  client.SendMessage("standard", "message_body: 'delayed' delay_seconds: 600");

  client.CreateSqsQueue("ordered.fifo", {{"ContentBasedDeduplication", "true"}});
  client.SendMessage("ordered.fifo", "message_body: '1' message_group_id: 'g'");
  client.SendMessage("ordered.fifo", "message_body: '2' message_group_id: 'g'");
  for (const auto& [receipt, message] : client.ReceiveMessages("ordered.fifo"))
    handles["sqs.fifo." + message.body()] = receipt;
  client.SendMessage("ordered.fifo", "message_body: '3' message_group_id: 'g'");
}

void StartDeadLettersAndEvents(ApiClient& client, Handles& handles) {
  client.CreateQueue("failed");
  client.CreateQueue("events");
  QueueSettingsChange settings;
  settings.retry_policy = RetryPolicy{.max_attempts = 1};
  settings.dead_letter_queue = "failed";
  settings.events = {EventSettings::Bit(State::kCompleted) | EventSettings::Bit(State::kDead), true, "events"};
  client.CreateQueue("routed", settings);
  handles["routed.old"] = {client.Enqueue("queue: 'routed' type: 'work' payload: 'old'")};
  client.Fail(client.Take("routed"), "OldError");
  client.Enqueue("queue: 'routed' type: 'work'");
  handles["routed.running"] = client.Take("routed");
}

void FillCache(ApiClient& client) {
  client.EnqueueCached("cached", "invalidated");
  client.Complete(client.Take("cached"), "old");
  client.Call(result_cache::InvalidateCommand{Ticket(), "cached", std::nullopt});
  client.EnqueueCached("cached", "kept");
  client.Complete(client.Take("cached"), "old");
  client.EnqueueCached("cached", "pending");
}

void OpenCircuit(ApiClient& client, Handles& handles) {
  auto change = std::make_shared<ThrottleChange>();
  change->queues = {"fragile"};
  change->per = ThrottlePer::kGroup;
  change->circuit_breaker =
      breaker::Settings{.window = 1, .open_for = 10 * kMinute, .max_open_for = kHour, .error_types = {"Down"}};
  client.Call(ThrottleCommand{Ticket(), ThrottleVerb::kCreate, "breaker", change});
  handles["breaker.held"] = {client.Enqueue("queue: 'fragile' type: 'work' group: 'acme'")};
  client.Fail(client.Take("fragile"), "Down");
}

}  // namespace

Handles StartFormat5Work(SteppedBroker& broker) {
  ApiClient client(broker);
  Handles handles;
  CrashWorkers(broker, client);
  StartGraphs(client, handles);
  StartDurableHandlers(client, handles);
  StartCallbacks(client, handles);
  StartPullLeases(client, handles);
  StartSqsMessages(client, handles);
  StartDeadLettersAndEvents(client, handles);
  FillCache(client);
  OpenCircuit(client, handles);
  client.AdvanceCursor("queue: 'imports' name: 'file' value: 'old' tasks { queue: 'imports' type: 'work' }");
  return handles;
}

void StartRecentWorkflow(SteppedBroker& broker) {
  ApiClient(broker).Enqueue(R"(
      queue: 'recent'
      workflow {
        name: 'recent'
        steps { name: 'first' task { type: 'work' } }
        steps { name: 'second' task { type: 'work' } input: 'first' }
      })");
}

}  // namespace penstock::broker::golden
