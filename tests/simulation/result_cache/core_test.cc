#include <set>
#include <string>
#include <vector>

#include "broker/storage/applied.h"
#include "tests/simulation/result_cache/cache_core.h"

namespace penstock::broker::result_cache {
namespace {

TEST(ResultCacheTest, TenThousandCallersAtExpiryCauseOneRun) {
  for (const Span revalidate : {Span{0}, kMinute}) {
    CacheCore core;
    const v1::TaskSpec spec = CachedSpec("", kMinute, revalidate);
    const TaskId old = core.Fill(spec);
    core.Advance(kMinute);
    for (int batch = 0; batch < 10; ++batch) {
      std::vector<Command> commands(1'000);
      for (Command& command : commands) command = core.EnqueueOf({spec});
      core.Step(std::move(commands), /*keep_in_flight=*/true);
    }
    const Effects effects = core.CommitAll();
    ASSERT_EQ(effects.replies.size(), 10'000u);
    std::set<TaskId> answers;
    for (const Reply& reply : effects.replies) answers.insert(std::get<EnqueueReply>(reply.value).results.at(0).task);
    const TaskId run = core.Take().value().task;
    EXPECT_EQ(answers, std::set<TaskId>{revalidate == 0 ? run : old});
    EXPECT_FALSE(core.Take().has_value());
  }
}

TEST(ResultCacheTest, AHitWritesNothingButNeedsTheLeadership) {
  CacheCore core;
  const TaskId task = core.Fill(CachedSpec("k"));
  const uint64_t sequence = ReadApplied(core.store(), 0).value().sequence;
  const Effects effects = core.Step(Command(core.EnqueueOf({CachedSpec("k")}, "request")));
  EXPECT_EQ(std::get<EnqueueReply>(effects.replies.at(0).value).cache_lookups.at(0).cached.value().result,
            task.ToString());
  EXPECT_EQ(ReadApplied(core.store(), 0).value().sequence, sequence);
  EXPECT_FALSE(effects.needs_sync);
  EXPECT_TRUE(effects.needs_leadership);
}

// Reported for Logto: github.com/logto-io/logto/pull/9428.
TEST(ResultCacheTest, ARunFromBeforeAnInvalidationIsNeitherJoinedNorCached) {
  for (const auto& key : {std::optional<std::string>("k"), std::optional<std::string>()}) {
    CacheCore core;
    core.Look(CachedSpec("k"));
    const Delivery early = core.Take().value();
    EXPECT_TRUE(core.Invalidate(key));
    core.Crash();
    const TaskId late = core.Fill(CachedSpec("k"));
    core.End(early);
    EXPECT_EQ(core.Look(CachedSpec("k")).cached.value().task, late);
    EXPECT_TRUE(core.Retains(early.task));
  }
}

// Reported for Flyte: github.com/flyteorg/flyte/issues/4672.
TEST(ResultCacheTest, TheResultOutlivesItsCacheEntry) {
  CacheCore core;
  const TaskId task = core.Fill(CachedSpec("k", kHour));
  core.Advance(kHour - 1);
  EXPECT_EQ(core.Look(CachedSpec("k", kHour)).status, LookupStatus::kHit);
  core.Advance(kMinute);
  EXPECT_TRUE(core.Retains(task));
  core.Advance(2 * kMinute);
  EXPECT_FALSE(core.Retains(task));
  EXPECT_EQ(core.StoredEntries(), 0);
}

// Reported for Prefect: github.com/PrefectHQ/prefect/issues/23062.
TEST(ResultCacheTest, DifferentTasksNeverShareAResult) {
  CacheCore core;
  const auto spec_of = [](const char* key, const char* type, const char* group, const char* payload) {
    v1::TaskSpec spec = CachedSpec(key);
    spec.set_type(type);
    spec.set_group(group);
    spec.set_payload(payload);
    return spec;
  };
  const std::vector<v1::TaskSpec> specs = {
      spec_of("", "a", "", ""),  spec_of("", "ab", "", ""), spec_of("", "a", "b", ""), spec_of("", "a", "", "b"),
      spec_of("k", "a", "", ""), spec_of("k", "b", "", ""), spec_of("k", "a", "b", "")};
  std::vector<TaskId> tasks;
  for (const v1::TaskSpec& spec : specs) tasks.push_back(core.Fill(spec));
  for (size_t i = 0; i < specs.size(); ++i)
    EXPECT_EQ(core.Look(specs[i]).cached.value_or(CachedResult()).task, tasks[i]);
}

TEST(ResultCacheTest, ARetriedBatchRepeatsOnlyItsLookups) {
  CacheCore core;
  v1::TaskSpec plain = CachedSpec("");
  plain.clear_cache();
  const std::vector<v1::TaskSpec> batch = {CachedSpec("hit"), CachedSpec("miss"), plain};
  const TaskId old = core.Fill(batch[0]);
  const EnqueueReply first = core.Enqueue(batch, "request");
  EXPECT_EQ(first.results.at(0).task, old);
  core.Invalidate("hit");
  const EnqueueReply second = core.Enqueue(batch, "request");
  EXPECT_GT(second.results.at(0).task, first.results.at(1).task);
  EXPECT_EQ(second.results.at(1).task, first.results.at(1).task);
  EXPECT_EQ(second.results.at(2).task, first.results.at(2).task);
}

TEST(ResultCacheTest, AQueueThatRejectsTasksStillServesResults) {
  CacheCore core;
  const v1::TaskSpec spec = CachedSpec("k", kMinute, kMinute);
  core.Fill(spec);
  core.Manage(QueueVerb::kDrain);
  EXPECT_EQ(core.Look(spec).status, LookupStatus::kHit);
  EXPECT_TRUE(absl::IsFailedPrecondition(core.Ask(core.EnqueueOf({spec, CachedSpec("other")})).status));
  EXPECT_EQ(core.StoredEntries(), 1);
  core.Advance(kMinute);
  const LookupReply stale = core.Look(spec);
  EXPECT_EQ(stale.status, LookupStatus::kStale);
  EXPECT_TRUE(stale.refresh.empty());
}

TEST(ResultCacheTest, ARunThatIsBeingCancelledIsNotJoined) {
  CacheCore core;
  core.Look(CachedSpec("k"));
  const TaskId task = core.Take().value().task;
  ASSERT_EQ(core.Ask(CancelTaskCommand{Ticket(), task, ""}).status, absl::OkStatus());
  EXPECT_EQ(core.Look(CachedSpec("k")).status, LookupStatus::kMiss);
}

TEST(ResultCacheTest, ACorruptEntryIsReportedAndReplaced) {
  CacheCore core;
  core.Fill(CachedSpec("k"));
  CommitBatch corruption;
  corruption.Put(Family::kIndex, Keys(0).Cache(QueueId(1), "k"), "not a record");
  ASSERT_EQ(core.store().Commit(corruption, true), absl::OkStatus());
  EXPECT_NE(core.Recount().find("a cache entry"), std::string::npos);
  const Effects effects = core.Step(Command(core.EnqueueOf({CachedSpec("k")})));
  EXPECT_EQ(effects.facts.at(0).kind, LogFact::Kind::kRecordUnreadable);
  EXPECT_EQ(core.Look(CachedSpec("k")).status, LookupStatus::kJoined);
}

TEST(ResultCacheTest, ARecreatedQueueHasAnEmptyCache) {
  CacheCore core;
  core.Fill(CachedSpec("k"));
  core.Manage(QueueVerb::kDelete);
  core.Fill(CachedSpec("k"));
  core.Advance(kHour);
  EXPECT_EQ(core.StoredEntries(), 0);
}

}  // namespace
}  // namespace penstock::broker::result_cache
