#include "broker/core/tasks/janitor.h"

#include <string>
#include <vector>

#include "broker/storage/memory_store.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

// Counts the deleted expiry lists that scans pass, as RocksDB has to.
class RemainsCounter final : public StoreReader {
 public:
  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override { return store.Get(family, key); }
  absl::Status Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    for (const std::string& key : lists) {
      passed += family == Family::kIndex && begin <= key && key < end && !store.Get(family, key).ok();
    }
    return store.Scan(family, begin, end, visit);
  }
  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return store.ScanBackward(family, begin, end, visit);
  }

  MemoryStore store;
  std::vector<std::string> lists;
  mutable size_t passed = 0;
};

TEST(JanitorTest, ForgetsAMinutesListsWithoutWalkingOverThoseThatItHasDeleted) {
  RemainsCounter counter;
  CoreOptions options;
  CoreContext context(options, counter);
  Watchers watchers(context);
  Timers timers(context);
  Lifecycle lifecycle(context, timers, watchers);
  Janitor janitor(context, lifecycle);
  context.now.wall = 1'000 * kMinute;
  for (uint64_t sequence = 1; sequence <= 200; ++sequence) {
    context.PutBody(Family::kIndex, counter.lists.emplace_back(context.keys.ExpiryList(999, sequence)), "");
  }
  for (int tick = 0; tick < 50; ++tick) {
    ASSERT_TRUE(counter.store.Commit(context.commit.Seal(), true).ok());
    context.commit.Committed();
    janitor.Tick();
  }
  for (const std::string& key : counter.lists) EXPECT_FALSE(counter.store.Get(Family::kIndex, key).ok());
  EXPECT_EQ(counter.passed, 0u);
}

TEST(JanitorTest, StoresALargeOpenSummaryAfterASecond) {
  MemoryStore store;
  CoreOptions options;
  CoreContext context(options, store);
  Watchers watchers(context);
  Timers timers(context);
  Lifecycle lifecycle(context, timers, watchers);
  Janitor janitor(context, lifecycle);
  context.now.wall = 1'000 * kMinute;
  janitor.Tick();
  TaskBlockBuilder builder;
  builder.AddPlain(builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5}), std::string(100'000, 'x'));
  context.summaries.Add(*builder.Finish(BlockId(3), context.now.wall));
  const auto is_stored = [&] { return context.commit.Get(Family::kIndex, context.keys.Summary(BlockId(3))).ok(); };
  janitor.Tick();
  EXPECT_FALSE(is_stored());
  ASSERT_EQ(janitor.next_due(), context.now.wall + kSecond);
  context.now.wall += kSecond;
  janitor.Tick();
  EXPECT_TRUE(is_stored());
  EXPECT_GT(janitor.next_due(), context.now.wall);
}

// Blocks that it reads in vain push those out of memory that lanes need.
TEST(JanitorTest, ReadsNoBlockAgainThatIsTooYoungOrCompacted) {
  constexpr uint64_t kHalfDead = 500;
  MemoryStore store;
  CoreOptions options;
  options.block_cache_bytes = 1;
  CoreContext context(options, store);
  Watchers watchers(context);
  Timers timers(context);
  Lifecycle lifecycle(context, timers, watchers);
  Janitor janitor(context, lifecycle);
  context.now.wall = 1'000 * kMinute;
  for (uint64_t id = 1; id <= kHalfDead; ++id) {
    TaskBlockBuilder builder;
    const uint32_t entry = builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5});
    for (int i = 0; i < 3; ++i) builder.AddPlain(entry, std::string(5'000, 's'));
    context.PutBody(Family::kBlocks, context.keys.Block(BlockId(id)),
                    builder.Finish(BlockId(id), context.now.wall)->body());
    BlockState* state = context.state.TouchBlock(BlockId(id), 3);
    for (uint32_t slot = 0; slot < 2; ++slot) context.state.End(TaskId(0, id, slot), {false, true, 0}, state, 1);
  }
  const auto reads_within = [&](int seconds) {
    const uint64_t before = context.blocks.reads();
    for (int i = 0; i < seconds; ++i) {
      EXPECT_TRUE(store.Commit(context.commit.Seal(), true).ok());
      context.commit.Committed();
      context.blocks.Seal();
      context.blocks.Committed();
      context.now.wall += kSecond;
      janitor.Tick();
    }
    return context.blocks.reads() - before;
  };
  EXPECT_EQ(reads_within(50), kHalfDead) << "to learn their age";
  EXPECT_EQ(reads_within(50), kHalfDead) << "to compact them";
  for (const auto& [id, state] : context.state.blocks()) EXPECT_TRUE(state->compacted);
  EXPECT_EQ(reads_within(50), 0u);
}

}  // namespace
}  // namespace penstock::broker
