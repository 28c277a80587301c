#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/compat/golden/api_client.h"
#include "tests/compat/golden/format6.h"

namespace penstock::broker::golden {
namespace {

void CheckHeldKeys(ApiClient& client, const Handles& handles) {
  for (const auto& [key, spec] :
       {std::pair("keep", kKeptSpec), std::pair("group", kGroupSpec), std::pair("window", kWindowSpec)}) {
    const TaskId holder = handles.at(std::string("unique.") + key).task;
    const EnqueueResult again = client.Submit(spec).results.at(0);
    EXPECT_TRUE(again.duplicate) << key;
    EXPECT_EQ(again.task, holder) << key;
    EXPECT_EQ(client.FindByKey("unique", key), holder) << key;
  }
  // A stored key still covers a task that omits the group, or that now inherits one.
  EXPECT_EQ(client.Enqueue("queue: 'unique' type: 'work' unique_key { key: 'group' }"),
            handles.at("unique.group").task);
  EXPECT_EQ(client.Enqueue(std::string(kKeptSpec) + " group: 'acme'"), handles.at("unique.keep").task);
  for (const char* other : {"type: 'work' group: 'initech'", "type: 'other' group: 'acme'"}) {
    const std::string spec = std::string("queue: 'unique' unique_key { key: 'group' } ") + other;
    EXPECT_FALSE(client.Submit(spec).results.at(0).duplicate) << other;
  }
  client.Complete(client.Take("unique", "other"), "new");
  for (const Handle lease : client.Poll("unique", "work")) client.Complete(lease, "new");
  for (const char* spec : {kKeptSpec, kGroupSpec}) EXPECT_FALSE(client.Submit(spec).results.at(0).duplicate) << spec;
}

void ReplaceSuccessor(ApiClient& client, const Handles& handles) {
  const TaskId successor = handles.at("unique.successor").task;
  const std::string spec = kReplacedSpec;
  EXPECT_EQ(client.Enqueue(spec + " payload: 'third'"), successor);
  EXPECT_THAT(client.Poll("unique", "synced"), ::testing::IsEmpty());
  client.Complete(handles.at("unique.holder"), "new");
  EXPECT_EQ(client.Enqueue(spec + " payload: 'fourth'"), successor);
  const Handle run = client.Take("unique", "synced");
  EXPECT_EQ(run.task, successor);
  EXPECT_EQ(client.Get(successor).spec().payload(), "fourth");
  client.Complete(run, "new");
}

void RedriveUniqueTasks(ApiClient& client, const Handles& handles) {
  for (const std::string queue : {"unique.dead", "unique.routed"}) {
    const TaskId failed = handles.at(queue + ".latest").task;
    EXPECT_EQ(client.FindByKey(queue, "latest"), failed);
    EXPECT_EQ(client.FindByKey(queue, "stale"), handles.at(queue + ".newer").task);
    if (queue == "unique.dead") {
      const Reply reply = client.Call(DeadTasksCommand{Ticket(), DeadVerb::kRedrive, queue, ""});
      EXPECT_EQ(std::get<DeadTasksReply>(reply.value).superseded, 1u);
    } else {
      const Reply reply =
          client.Call(MoveTaskCommand{Ticket(), handles.at(queue + ".stale").task, "unique.failed", ""});
      EXPECT_EQ(std::get<MoveReply>(reply.value).skipped, Obsolete::kSuperseded);
      EXPECT_EQ(client.Get(failed).dead_letter_source(), queue);
      client.Call(MoveTaskCommand{Ticket(), failed, "unique.failed", ""});
    }
    const Handle run = client.Take(queue);
    EXPECT_EQ(client.Get(run.task).spec().payload(), "old");
    client.Complete(run, "new");
  }
}

void CheckThrottles(ApiClient& client, const Handles& handles) {
  EXPECT_EQ(client.GetThrottle("steady").rate().tasks(), 3u);
  EXPECT_EQ(client.GetThrottle("bursty").rate().burst(), 2u);
  for (const auto& [queue, admitted] : {std::pair("steady", 3u), std::pair("bursty", 2u)}) {
    const std::vector<Handle> leases = client.Poll(queue);
    EXPECT_EQ(leases.size(), admitted) << queue;
    for (const Handle lease : leases) client.Complete(lease, "new");
  }
  EXPECT_EQ(client.GetThrottle("tokens").running(), 600u);
  EXPECT_THAT(client.Poll("metered"), ::testing::IsEmpty());
  client.Complete(handles.at("metered.running"), "new");
  client.Complete(client.Take("metered"), "new");
}

void ReadCachedReports(ApiClient& client) {
  const auto cached = [&](const std::string& spec) {
    const result_cache::LookupReply lookup = client.Submit(spec).cache_lookups.at(0);
    return lookup.cached ? lookup.cached->result : "no result";
  };
  EXPECT_EQ(cached(kExplicitKeySpec), "old");
  EXPECT_EQ(cached(WithTenant(kIgnoredHeaderSpec, "initech")), "no result");
  for (const char* spec : {kVarySpec, kDefaultKeySpec}) {
    EXPECT_EQ(cached(WithTenant(spec, "acme")), "old") << spec;
    EXPECT_EQ(cached(WithTenant(spec, "initech")), "no result") << spec;
  }
}

void FinishLargeJournal(ApiClient& client, const Handles& handles) {
  const Handle run = handles.at("journal.large");
  for (int step = 0; step < kLargeJournalSteps; ++step) {
    EXPECT_THAT(client.StepResults(run, "s" + std::to_string(step)), ::testing::ElementsAre(StepValueOf(step)));
  }
  client.ApplyStep(run, "name: 'wait' signal { name: 'unread' }");
  EXPECT_THAT(client.StepResults(run, "wait"), ::testing::ElementsAre("old"));
  client.Complete(run, "new");
}

void FinishOutputStream(ApiClient& client, const Handles& handles) {
  const Handle run = handles.at("stream");
  client.Emit(run, R"("new")");
  client.Complete(run, "new");
  EXPECT_THAT(client.ReadOutput(run.task), ::testing::ElementsAre(R"("old")", R"("new")"));
}

}  // namespace

void FinishFormat6Work(SteppedBroker& broker, const Handles& handles) {
  ApiClient client(broker);
  const uint64_t fired = client.GetSchedule("declared").fired_total();
  broker.Advance(SteppedBroker::Options().reclaim_window);
  EXPECT_GT(client.GetSchedule("declared").fired_total(), fired) << "it fires while its workers are down";
  client.Call(ScheduleCommand{Ticket(), ScheduleVerb::kDelete, "declared", nullptr});
  CheckHeldKeys(client, handles);
  ReplaceSuccessor(client, handles);
  RedriveUniqueTasks(client, handles);
  CheckThrottles(client, handles);
  ReadCachedReports(client);
  FinishLargeJournal(client, handles);
  FinishOutputStream(client, handles);
}

void SupersedeFormat6Tasks(SteppedBroker& broker) {
  ApiClient client(broker);
  for (const std::string queue : {"unique.dead", "unique.routed"}) {
    const TaskId failed = client.FindByKey(queue, "latest");
    const TaskId newer =
        client.Enqueue("queue: '" + queue + "' type: 'work' group: 'acme' unique_key { key: 'latest' }");
    EXPECT_EQ(client.Get(failed).superseded_by(), newer.ToString()) << queue;
  }
  EXPECT_EQ(client.Get(client.FindByKey("unique.failed", "stale")).superseded_by(),
            client.FindByKey("unique.routed", "stale").ToString());
}

void CheckFormat6Settings(SteppedBroker& broker) {
  ApiClient client(broker);
  const v1::QueueSettings automatic = client.GetQueue("automatic").settings();
  EXPECT_EQ(automatic.retry_policy().max_attempts(), 3);
  EXPECT_EQ(automatic.run_timeout().seconds(), 1'800);
  EXPECT_EQ(automatic.result_retention().seconds(), 86'400);

  const v1::QueueSettings configured = client.GetQueue("configured").settings();
  EXPECT_EQ(configured.retry_policy().max_attempts(), 7);
  EXPECT_EQ(configured.retry_policy().initial_backoff().seconds(), 4);
  EXPECT_EQ(configured.run_timeout().seconds(), 90);
  EXPECT_EQ(configured.result_retention().seconds(), 86'400);
  EXPECT_EQ(configured.group_weights().at("gold"), 3);
  EXPECT_EQ(configured.max_stored_bytes(), 50'000'000u);
  EXPECT_EQ(configured.max_retention().seconds(), 5'184'000);
}

}  // namespace penstock::broker::golden
