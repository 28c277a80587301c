#include <string>
#include <utility>

#include "fmt/format.h"
#include "tests/compat/golden/api_client.h"
#include "tests/compat/golden/format6.h"

namespace penstock::broker::golden {
namespace {

void HoldUniqueKeys(ApiClient& client, Handles& handles) {
  handles["unique.keep"] = {client.Enqueue(kKeptSpec)};
  handles["unique.group"] = {client.Enqueue(kGroupSpec)};
  handles["unique.window"] = {client.Enqueue(kWindowSpec)};
  client.Complete(client.Take("unique", "windowed"), "old");
  client.Enqueue(std::string(kReplacedSpec) + " payload: 'first'");
  handles["unique.holder"] = client.Take("unique", "synced");
  handles["unique.successor"] = {client.Enqueue(std::string(kReplacedSpec) + " payload: 'second'")};
}

// Tasks with unique keys: dead and dead-lettered, each with and without a newer task for its key.
void FailUniqueTasks(ApiClient& client, Handles& handles) {
  client.CreateQueue("unique.failed");
  client.ConfigureQueue("queue { name: 'unique.routed' settings { dead_letter_queue: 'unique.failed' } }");
  for (const std::string queue : {"unique.dead", "unique.routed"}) {
    for (const char* key : {"latest", "stale"}) {
      const std::string spec = fmt::format(
          "queue: '{}' type: 'work' group: 'acme' unique_key {{ key: '{}' }} retry_policy {{ max_attempts: 1 }}", queue,
          key);
      handles[queue + "." + key] = {client.Enqueue(spec + " payload: 'old'")};
      client.Fail(client.Take(queue), "OldError");
      if (std::string(key) == "latest") continue;
      handles[queue + ".newer"] = {client.Enqueue(spec + " payload: 'newer'")};
      client.Complete(client.Take(queue), "old");
    }
  }
}

void ConfigureQueues(ApiClient& client) {
  client.Enqueue("queue: 'automatic' type: 'work'");
  client.ConfigureQueue(R"(
      queue {
        name: 'configured'
        settings {
          retry_policy { max_attempts: 7 initial_backoff { seconds: 4 } }
          run_timeout { seconds: 90 }
          group_weights { key: 'gold' value: 3 }
          max_stored_bytes: 50000000
          max_retention { seconds: 5184000 }
        }
      })");
}

void ThrottleQueues(ApiClient& client, Handles& handles) {
  for (const auto& [name, burst] : {std::pair("steady", 0), std::pair("bursty", 2)}) {
    client.CreateThrottle(
        fmt::format("throttle {{ name: '{0}' queues: '{0}' rate {{ tasks: 3 period {{ seconds: 10 }} "
                    "burst: {1} }} }}",
                    name, burst));
    for (int i = 0; i < 5; ++i) client.Enqueue(fmt::format("queue: '{}' type: 'work'", name));
  }
  client.CreateThrottle("throttle { name: 'tokens' queues: 'metered' unit: 'tokens' max_running: 1000 }");
  const std::string spec = "queue: 'metered' type: 'work' named_costs { key: 'tokens' value: 600 }";
  client.Enqueue(spec);
  handles["metered.running"] = client.Take("metered");
  client.Enqueue(spec);
}

void DeclareSchedule(SteppedBroker& broker, ApiClient& client) {
  client.CreateSchedule(
      "schedule { name: 'declared' times { interval { seconds: 20 } } task { queue: 'periodic' type: 'work' } }");
  broker.Connect({"periodic"}, {"work"}, 0, {}, {"declared"});
}

void CacheReports(ApiClient& client) {
  for (const std::string& spec : {std::string(kExplicitKeySpec), WithTenant(kVarySpec, "acme"),
                                  WithTenant(kIgnoredHeaderSpec, "acme"), WithTenant(kDefaultKeySpec, "acme")}) {
    client.Enqueue(spec);
    client.Complete(client.Take("reports"), "old");
  }
}

void StartLargeJournal(ApiClient& client, Handles& handles) {
  client.Enqueue("queue: 'journals' type: 'work'");
  const Handle run = handles["journal.large"] = client.Take("journals");
  for (int step = 0; step < kLargeJournalSteps; ++step) {
    client.ApplyStep(run, fmt::format("name: 's{}' run {{ result {{ data: '{}' }} }}", step, StepValueOf(step)));
  }
  client.Signal(run.task, "unread", "old");
}

void StartOutputStream(ApiClient& client, Handles& handles) {
  client.Enqueue("queue: 'streams' type: 'work'");
  client.Emit(handles["stream"] = client.Take("streams"), R"("old")");
}

}  // namespace

Handles StartFormat6Work(SteppedBroker& broker) {
  ApiClient client(broker);
  Handles handles;
  HoldUniqueKeys(client, handles);
  FailUniqueTasks(client, handles);
  ConfigureQueues(client);
  ThrottleQueues(client, handles);
  DeclareSchedule(broker, client);
  CacheReports(client);
  StartLargeJournal(client, handles);
  StartOutputStream(client, handles);
  return handles;
}

}  // namespace penstock::broker::golden
