#include "broker/core/cache/block_cache.h"

#include <algorithm>
#include <array>
#include <random>
#include <string>

#include "broker/storage/commit_batch.h"
#include "broker/storage/envelope.h"
#include "broker/storage/memory_store.h"
#include "fmt/format.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

class BlockCacheTest : public ::testing::Test {
 protected:
  std::shared_ptr<const TaskBlock> Make(uint64_t id, size_t size = 1'000) {
    TaskBlockBuilder builder;
    const uint32_t entry = builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5});
    const std::string spec(size, 's');
    NewTask task;
    task.spec = spec;
    builder.Add(entry, task, 0);
    return builder.Finish(BlockId(id), 0);
  }
  // Entry `number` of a block whose entries are the lanes from 1 on, at priority 5.
  static LaneEntry Entry(uint32_t number) { return {LaneId(number + 1), {QueueId(1), TypeId(1), 5}, number}; }
  void Store(const TaskBlock& block, bool compacted = false) {
    const std::string key = compacted ? keys_.CompactedBlock(block.id()) : keys_.Block(block.id());
    CommitBatch batch;
    batch.Put(compacted ? Family::kTasks : Family::kBlocks, key, SealValue(key, block.body()));
    ASSERT_TRUE(store_.Commit(batch, true).ok());
  }

  using Range = std::pair<uint64_t, uint64_t>;
  struct CountingScratch final : Scratch {
    bool Write(uint64_t place, std::string_view bytes) override {
      return place + bytes.size() <= room && memory.Write(place, bytes);
    }
    bool Read(uint64_t place, size_t size, char* out) const override {
      ++reads;
      read_bytes += size;
      read.emplace_back(place, place + size);
      return memory.Read(place, size, out);
    }
    void Expect(uint64_t place, uint64_t size) override {
      expected_bytes += size;
      expected.emplace_back(place, place + size);
    }
    void Free(uint64_t place, uint64_t size) override { memory.Free(place, size); }

    MemoryScratch memory;
    uint64_t room = UINT64_MAX;
    mutable uint64_t reads = 0;
    mutable uint64_t read_bytes = 0;
    uint64_t expected_bytes = 0;
    std::vector<Range> expected;
    mutable std::vector<Range> read;
  };

  // Counts what is read, and may lose its scratch.
  class CountingStore final : public StoreReader {
   public:
    absl::Status Commit(const CommitBatch& batch, bool sync) { return store_.Commit(batch, sync); }
    absl::StatusOr<std::string> Get(Family family, std::string_view key) const override {
      ++reads_[static_cast<size_t>(family)];
      return store_.Get(family, key);
    }
    absl::Status Scan(Family family, std::string_view begin, std::string_view end,
                      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
      ++scans_;
      return store_.Scan(family, begin, end, visit);
    }
    absl::Status ScanBackward(
        Family family, std::string_view begin, std::string_view end,
        absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
      return store_.ScanBackward(family, begin, end, visit);
    }
    std::shared_ptr<Scratch> MakeScratch() const override { return scratch_; }
    void Uncache(Family family, std::string_view begin, std::string_view end) const override {
      if (family == Family::kBlocks) uncached_.emplace_back(begin, end);
    }
    bool IsUncached(const std::string& key) const {
      return std::ranges::any_of(uncached_,
                                 [&](const auto& range) { return range.first <= key && key < range.second; });
    }
    uint64_t reads(Family family) const { return reads_[static_cast<size_t>(family)]; }
    uint64_t scans() const { return scans_; }
    CountingScratch& scratch() { return *scratch_; }
    void LoseScratch() { scratch_->Free(0, UINT64_MAX / 2); }

   private:
    MemoryStore store_;
    const std::shared_ptr<CountingScratch> scratch_ = std::make_shared<CountingScratch>();
    mutable uint64_t scans_ = 0;
    mutable std::vector<std::pair<std::string, std::string>> uncached_;
    mutable std::array<uint64_t, kFamilyCount> reads_ = {};
  };

  CountingStore store_;
  Keys keys_{0};
  CoreState state_{0};
  BlockCache cache_{store_, keys_, state_, 3'500};
};

TEST_F(BlockCacheTest, ReadsABlockOnceAndKeepsTheRecent) {
  for (uint64_t id = 1; id <= 3; ++id) Store(*Make(id));
  const auto first = *cache_.Load(BlockId(1), false);
  EXPECT_EQ(*cache_.Load(BlockId(1), false), first);
  (void)cache_.Load(BlockId(2), false);
  (void)cache_.Load(BlockId(1), false);
  (void)cache_.Load(BlockId(3), false);  // evicts 2, not 1
  EXPECT_EQ(*cache_.Load(BlockId(1), false), first);
  EXPECT_TRUE(absl::IsNotFound(cache_.Load(BlockId(4), false).status()));
}

TEST_F(BlockCacheTest, ABlockInFlightIsFoundThoughEvicted) {
  const auto block = Make(1);
  cache_.Insert(block);
  for (uint64_t id = 2; id <= 5; ++id) cache_.Insert(Make(id));
  EXPECT_EQ(*cache_.Load(BlockId(1), false), block) << "in the batch being built";
  cache_.Seal();
  EXPECT_EQ(*cache_.Load(BlockId(1), false), block) << "being synced";
  Store(*block);
  cache_.Committed();
  EXPECT_TRUE(cache_.Load(BlockId(1), false).ok()) << "from the store";
}

TEST_F(BlockCacheTest, ARemovedBlockIsNotReadBackBeforeItsDeletionIsCommitted) {
  Store(*Make(1));
  ASSERT_TRUE(cache_.Load(BlockId(1), false).ok());
  cache_.Remove(BlockId(1));
  EXPECT_TRUE(absl::IsNotFound(cache_.Load(BlockId(1), false).status()));
  cache_.Seal();
  EXPECT_TRUE(absl::IsNotFound(cache_.Load(BlockId(1), false).status()));
}

TEST_F(BlockCacheTest, ABlockMadeAndFinishedInOneFlightIsGone) {
  cache_.Insert(Make(1));
  cache_.Seal();
  cache_.Remove(BlockId(1));
  EXPECT_TRUE(absl::IsNotFound(cache_.Load(BlockId(1), false).status()));
}

TEST_F(BlockCacheTest, TheCompactedBlockTakesTheOldOnesPlace) {
  Store(*Make(1, 2'000));
  ASSERT_TRUE(cache_.Load(BlockId(1), false).ok());
  const auto smaller = Make(1, 10);
  cache_.Erase(BlockId(1));
  cache_.Insert(smaller);
  cache_.Seal();
  for (uint64_t id = 2; id <= 5; ++id) cache_.Insert(Make(id));  // evicts it
  EXPECT_EQ((*cache_.Load(BlockId(1), true))->body(), smaller->body());
  Store(*smaller, true);
  cache_.Committed();
  EXPECT_EQ((*cache_.Load(BlockId(1), true))->body(), smaller->body());
}

TEST_F(BlockCacheTest, OfABlockThatIsMostlyDoneTheRestStays) {
  TaskBlockBuilder builder;
  const uint32_t entry = builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5});
  for (int i = 0; i < 20; ++i) builder.AddPlain(entry, std::string(100, static_cast<char>('a' + i)));
  Store(*builder.Finish(BlockId(1), 0));
  BlockState* state = state_.TouchBlock(BlockId(1), 20);
  ASSERT_TRUE(cache_.Load(BlockId(1), false).ok());
  for (uint32_t slot = 0; slot < 19; ++slot) state_.End(TaskId(0, 1, slot), {false, true, 0}, state, 1);
  for (uint64_t id = 2; id <= 40; ++id) cache_.Insert(Make(id, 800));
  const uint64_t reads = cache_.reads();
  EXPECT_EQ((*cache_.LoadSlot(BlockId(1), 19))->spec(19), std::string(100, 't'));
  EXPECT_EQ((*cache_.LoadEntry(BlockId(1), Entry(0)))->spec(19), std::string(100, 't'));
  EXPECT_EQ(cache_.reads(), reads);
  EXPECT_EQ((*cache_.Load(BlockId(1), false))->spec(0), std::string(100, 'a')) << "who asks for a block gets all of it";
  EXPECT_EQ(cache_.reads(), reads + 1);
}

// Ten blocks of a thousand tasks, one of each of a hundred lanes, ten times over.
class ShelvesTest : public BlockCacheTest {
 protected:
  static constexpr uint32_t kLanes = 100;
  static constexpr uint64_t kBlocks = 10;
  ShelvesTest() {
    for (uint64_t id = 1; id <= kBlocks; ++id) {
      TaskBlockBuilder builder;
      for (uint32_t lane = 0; lane < kLanes; ++lane) builder.AddEntry({LaneId(lane + 1), QueueId(1), TypeId(1), 5});
      for (uint32_t slot = 0; slot < 10 * kLanes; ++slot) builder.AddPlain(slot % kLanes, SpecOf(id, slot));
      Store(*builder.Finish(BlockId(id), 0));
    }
  }
  static std::string SpecOf(uint64_t block, uint32_t slot) { return fmt::format("task {} {}", block, slot); }
  // Lane by lane, as the worst of orders would have it.
  void ExpectAllIsThere(uint64_t from = 1) {
    for (uint32_t lane = 0; lane < kLanes; ++lane) {
      for (uint64_t id = from; id <= kBlocks; ++id) {
        const auto block = cache_.LoadEntry(BlockId(id), Entry(lane));
        ASSERT_TRUE(block.ok()) << block.status();
        ASSERT_EQ((*block)->FreshSlots(lane).size(), 10u);
        for (const uint16_t slot : (*block)->FreshSlots(lane)) ASSERT_EQ((*block)->spec(slot), SpecOf(id, slot));
      }
    }
  }
};

TEST_F(ShelvesTest, ABlockIsReadFourTimesHoweverManyLanesNeedIt) {
  ExpectAllIsThere();
  // Without shelves it would be a thousand reads of blocks.
  EXPECT_LE(store_.reads(Family::kBlocks), 4 * kBlocks);
  const auto one = cache_.LoadSlot(BlockId(7), 321);
  ASSERT_TRUE(one.ok());
  EXPECT_EQ((*one)->spec(321), SpecOf(7, 321));
}

class SlotCopiesTest : public ShelvesTest {
 protected:
  // As tasks with scattered due times are read.
  void ReadAcrossBlocks() {
    for (uint32_t slot = 0; slot < 10 * kLanes; slot += 7) {
      for (uint64_t id = 1; id <= kBlocks; ++id) {
        ASSERT_EQ((*cache_.LoadSlot(BlockId(id), slot))->spec(slot), SpecOf(id, slot));
      }
    }
  }
};

TEST_F(SlotCopiesTest, ABlockIsReadTwiceAndThenBySlot) {
  ReadAcrossBlocks();
  EXPECT_EQ(store_.reads(Family::kBlocks), 2 * kBlocks);
  const uint64_t before = store_.scratch().read_bytes;
  EXPECT_EQ((*cache_.LoadSlot(BlockId(3), 1))->lane_of(1).lane, LaneId(2));
  EXPECT_LT(store_.scratch().read_bytes - before, 64U);
}

TEST_F(SlotCopiesTest, ALostOrFullScratchFileOnlyCostsReads) {
  ReadAcrossBlocks();
  store_.LoseScratch();
  ReadAcrossBlocks();
  store_.LoseScratch();
  store_.scratch().room = 0;
  ReadAcrossBlocks();
}

TEST_F(SlotCopiesTest, ACopyEndsWithItsBlockOrItsCompaction) {
  ReadAcrossBlocks();
  cache_.Remove(BlockId(1));
  EXPECT_TRUE(absl::IsNotFound(cache_.LoadSlot(BlockId(1), 7).status()));
  const auto block = *cache_.Load(BlockId(2), false);
  cache_.Erase(BlockId(2));
  cache_.Insert(*TaskBlock::Parse(block->Compact([](uint32_t slot) { return slot == 7; })));
  cache_.Insert(Make(99));  // evicts it
  EXPECT_TRUE((*cache_.LoadSlot(BlockId(2), 7))->dropped(7));
}

TEST_F(ShelvesTest, ABlockThatIsDoneIsGoneFromItsShelf) {
  ExpectAllIsThere();
  cache_.Remove(BlockId(1));
  EXPECT_TRUE(absl::IsNotFound(cache_.LoadEntry(BlockId(1), Entry(3)).status()));
  EXPECT_TRUE(absl::IsNotFound(cache_.LoadSlot(BlockId(1), 3).status()));
  ExpectAllIsThere(2);
}

TEST_F(ShelvesTest, TheStoreIsToldWhichBlocksAreShelved) {
  ExpectAllIsThere();
  EXPECT_TRUE(store_.IsUncached(keys_.Block(BlockId(1))));
  EXPECT_TRUE(store_.IsUncached(keys_.Block(BlockId(kBlocks))));
  EXPECT_FALSE(store_.IsUncached(keys_.Block(BlockId(kBlocks + 1))));
}

TEST_F(ShelvesTest, WhatTheScratchFileLosesIsReadAnew) {
  ExpectAllIsThere();
  store_.LoseScratch();
  ExpectAllIsThere();
}

TEST_F(ShelvesTest, NoShelfIsBuiltForAScratchFileThatTakesNothing) {
  store_.scratch().room = 0;
  ExpectAllIsThere();
  EXPECT_EQ(store_.scans(), 0u);
}

// Twelve tasks in each of 5,000 lanes of all priorities and FIFO keys: 18 MB, in blocks of 500 lanes.
class ManyLanesTest : public BlockCacheTest {
 protected:
  static constexpr uint32_t kLanes = 5'000;
  static constexpr uint32_t kEach = 12;
  static constexpr uint32_t kBlockLanes = 500;
  ManyLanesTest() {
    TaskBlockBuilder builder;
    for (uint32_t task = 0; task < kLanes * kEach; ++task) {
      builder.AddPlain(builder.AddEntry(EntryOf(task % kLanes)), SpecOf(task));
      if (builder.slot_count() == kBlockLanes) Store(*builder.Finish(BlockOf(task), 0));
    }
  }
  static TaskBlock::Entry EntryOf(uint32_t lane) {
    return {LaneId(lane + 1), QueueId(1), TypeId(1), static_cast<uint8_t>(lane % 10), lane % 7 == 0, lane + 1u};
  }
  static BlockId BlockOf(uint32_t task) { return BlockId(task / kBlockLanes + 1); }
  static std::string SpecOf(uint32_t task) { return fmt::format("{:300}", task); }
  // Each lane from its first task to its last, and never after its neighbour.
  void WorkOff(uint32_t lanes) {
    for (uint32_t turn = 0; turn < lanes; ++turn) {
      const uint32_t lane = turn * 1'237 % kLanes;
      const LaneEntry entry(EntryOf(lane).lane, EntryOf(lane).lane_key(), lane % kBlockLanes);
      for (uint32_t task = lane; task < kLanes * kEach; task += kLanes) {
        const auto block = small_.LoadEntry(BlockOf(task), entry);
        ASSERT_TRUE(block.ok()) << block.status();
        ASSERT_EQ((*block)->spec(entry.number), SpecOf(task));
      }
    }
  }

  BlockCache small_{store_, keys_, state_, 128 << 10};
};

TEST_F(ManyLanesTest, AReadServesSeveralTasksOfALaneThatIsAloneWhereItIs) {
  WorkOff(kLanes);
  EXPECT_LE(store_.reads(Family::kBlocks), 4 * kLanes * kEach / kBlockLanes);
  EXPECT_LE(store_.scratch().reads, kLanes * kEach / 2);
}

// They take turns, each some pages from the next: together those are more than the memory for pages.
TEST_F(ManyLanesTest, LanesThatAreApartReadTheirTasksOnce) {
  BlockCache cache(store_, keys_, state_, 2 << 20);
  const auto take_turns = [&](uint32_t first_lane) {
    for (uint32_t round = 0; round < kEach; ++round) {
      for (uint32_t lane = first_lane; lane < kLanes; lane += 23) {
        const LaneEntry entry(EntryOf(lane).lane, EntryOf(lane).lane_key(), lane % kBlockLanes);
        const uint32_t task = round * kLanes + lane;
        ASSERT_EQ((*cache.LoadEntry(BlockOf(task), entry))->spec(entry.number), SpecOf(task));
      }
    }
  };
  for (uint32_t lane = 0; lane < 5; ++lane) take_turns(lane);  // makes the shelves
  const uint64_t before = store_.scratch().read_bytes;
  take_turns(7);
  EXPECT_LE(store_.scratch().read_bytes - before, uint64_t{kLanes} / 23 * kEach * 1'500);
  // The disk is asked for each byte once.
  EXPECT_GT(store_.scratch().expected_bytes, 0u);
  EXPECT_LE(store_.scratch().expected_bytes, uint64_t{kLanes} * kEach * 450);
}

TEST_F(ManyLanesTest, ABlockThatIsDoneIsGoneFromThePieceOfALane) {
  for (uint32_t task = 0; task < kLanes * kEach; task += kBlockLanes) state_.TouchBlock(BlockOf(task), kBlockLanes);
  WorkOff(kLanes / 5);
  const LaneEntry entry(EntryOf(1).lane, EntryOf(1).lane_key(), 1);
  for (uint32_t task = 1; task < kLanes * kEach; task += kLanes) {
    if (task / kLanes % 3 != 1) {
      EXPECT_EQ((*small_.LoadEntry(BlockOf(task), entry))->spec(1), SpecOf(task));
      continue;
    }
    small_.Remove(BlockOf(task));
    state_.RemoveBlock(state_.FindBlock(BlockOf(task)));
    EXPECT_TRUE(absl::IsNotFound(small_.LoadEntry(BlockOf(task), entry).status())) << task;
  }
}

TEST_F(ManyLanesTest, SlotsAreFoundOnEveryShelf) {
  WorkOff(kLanes / 5);
  const uint64_t reads = store_.reads(Family::kBlocks);
  for (uint32_t task = 0; task < kLanes * kEach; task += 13) {
    ASSERT_EQ((*small_.LoadSlot(BlockOf(task), task % kBlockLanes))->spec(task % kBlockLanes), SpecOf(task));
  }
  EXPECT_EQ(store_.reads(Family::kBlocks), reads);
}

TEST_F(ManyLanesTest, AShelfThatIsWrittenInPartIsNotRead) {
  store_.scratch().room = 2 << 20;
  for (uint32_t slot = 0; slot < 6; ++slot) {
    for (const uint32_t task : {slot, kBlockLanes + slot}) {
      const LaneEntry entry(EntryOf(task).lane, EntryOf(task).lane_key(), slot);
      ASSERT_EQ((*small_.LoadEntry(BlockOf(task), entry))->spec(slot), SpecOf(task));
    }
  }
  EXPECT_GT(store_.scans(), 0u);
  EXPECT_EQ(store_.scratch().reads, 0u);
}

// Some shelves of blocks with a task in each of 400 lanes. The last tenth of them have tasks in few blocks only.
class SeveralShelvesTest : public BlockCacheTest {
 protected:
  static constexpr uint32_t kLanes = 400;
  static constexpr uint32_t kBusyLanes = kLanes - kLanes / 10;
  static constexpr uint64_t kBlocks = 180;
  static constexpr uint64_t kRareEvery = 40;

  // Stores the blocks, and reads the first ones until they are on a shelf.
  void Begin(uint32_t priorities) {
    priorities_ = priorities;
    for (uint64_t id = 1; id <= kBlocks; ++id) {
      TaskBlockBuilder builder;
      for (uint32_t lane = 0; lane < (id % kRareEvery == 1 ? kLanes : kBusyLanes); ++lane) {
        builder.AddPlain(builder.AddEntry(EntryOf(lane)), SpecOf(id, lane));
      }
      Store(*builder.Finish(BlockId(id), 0));
    }
    for (uint32_t turn = 0; turn < 8; ++turn) Take(1 + turn % 2, 0);
    ASSERT_EQ(store_.scans(), 1u);
  }
  TaskBlock::Entry EntryOf(uint32_t lane) const {
    return {LaneId(lane + 1), QueueId(1), TypeId(1), static_cast<uint8_t>(lane % priorities_), false, lane + 1u};
  }
  static std::string SpecOf(uint64_t block, uint32_t lane) { return fmt::format("{:150}{:150}", block, lane); }
  void Take(uint64_t id, uint32_t lane) {
    const auto block = small_.LoadEntry(BlockId(id), {EntryOf(lane).lane, EntryOf(lane).lane_key(), lane});
    ASSERT_TRUE(block.ok()) << block.status();
    ASSERT_EQ((*block)->spec(lane), SpecOf(id, lane));
  }
  void EndBatch() {
    small_.Seal();
    small_.Committed();
  }
  void WorkOff(uint32_t lane, uint64_t last = kBlocks) {
    for (uint64_t id = 1; id <= last; ++id) {
      Take(id, lane);
      EndBatch();
    }
  }

  uint32_t priorities_ = 1;
  BlockCache small_{store_, keys_, state_, 128 << 10};
};

TEST_F(SeveralShelvesTest, BlocksOfManyPrioritiesAreShelvedBeforeALaneComes) {
  Begin(10);
  const uint64_t before = store_.reads(Family::kBlocks);
  WorkOff(0);
  EXPECT_EQ(store_.reads(Family::kBlocks), before);
}

TEST_F(SeveralShelvesTest, BlocksOfFewPrioritiesAreNot) {
  Begin(2);
  WorkOff(0);
  EXPECT_EQ(store_.scans(), 1u);
}

TEST_F(SeveralShelvesTest, ShelvesStayNearTheForemostLane) {
  Begin(10);
  for (int batch = 0; batch < 100; ++batch) EndBatch();
  EXPECT_TRUE(store_.IsUncached(keys_.Block(BlockId(kBlocks / 2))));
  EXPECT_FALSE(store_.IsUncached(keys_.Block(BlockId(kBlocks))));
}

TEST_F(SeveralShelvesTest, ABlockThatIsDoneWhileItsShelfIsBuiltIsGone) {
  Begin(10);
  EndBatch();
  const BlockId done(40);
  ASSERT_TRUE(store_.IsUncached(keys_.Block(done))) << "it is collected";
  small_.Remove(done);
  for (int batch = 0; batch < 3; ++batch) small_.Seal();
  const uint64_t before = store_.reads(Family::kBlocks);
  Take(39, 0);
  EXPECT_TRUE(absl::IsNotFound(small_.LoadEntry(done, {LaneId(1), EntryOf(0).lane_key(), 0}).status()));
  Take(41, 0);
  EXPECT_EQ(store_.reads(Family::kBlocks), before);
}

TEST_F(SeveralShelvesTest, ALaneMayOvertakeTheShelfThatIsBuilt) {
  Begin(10);
  EndBatch();
  for (uint32_t lane = 0; lane < 10; ++lane) {
    for (uint64_t id = 1; id <= kBlocks; ++id) Take(id, lane);
  }
  EXPECT_LE(store_.reads(Family::kBlocks), 2 * kBlocks);
}

TEST_F(SeveralShelvesTest, ADiskThatFillsUpEndsTheBuilding) {
  Begin(10);
  store_.scratch().room = 6 << 20;
  for (int batch = 0; batch < 10; ++batch) EndBatch();
  EXPECT_FALSE(small_.has_shelves());
  EXPECT_EQ(store_.scans(), 2u);
  Take(40, 0);
}

TEST_F(SeveralShelvesTest, TheDiskIsAskedAheadForAPriorityAndNoOther) {
  Begin(10);
  WorkOff(0);
  CountingScratch& scratch = store_.scratch();
  scratch.expected.clear();
  scratch.expected_bytes = 0;
  scratch.read.clear();
  Take(3, 3);
  const std::vector<Range> ahead = scratch.expected;
  for (uint32_t lane = 3; lane < kBusyLanes; lane += 10) WorkOff(lane, kBlocks / 2);
  ASSERT_FALSE(scratch.read.empty());
  for (const Range& read : scratch.read) {
    const auto overlaps = [&](const Range& told) { return told.first < read.second && read.first < told.second; };
    ASSERT_TRUE(std::ranges::any_of(ahead, overlaps)) << read.first;
  }
  EXPECT_LE(scratch.expected_bytes, kBlocks * kBusyLanes / 10 * 400);
}

TEST_F(SeveralShelvesTest, ASingleTaskAmongPiecesIsReadWithoutItsPage) {
  Begin(10);
  WorkOff(0);
  Take(kRareEvery + 1, kLanes - 1);
  const auto [begin, end] = store_.scratch().read.back();
  EXPECT_LT(end - begin, 400u);
}

TEST(ShelfBuilderTest, AShelfIsTheSameHoweverManyStepsWriteIt) {
  const auto write = [](size_t step_bytes) {
    ShelfBuilder shelf(0, 16 << 20);
    for (uint64_t id = 1; id <= 10; ++id) {
      TaskBlockBuilder block;
      for (uint32_t lane = 1; lane <= 100; ++lane) {
        block.AddPlain(block.AddEntry({LaneId(lane), QueueId(1), TypeId(1), 5}), fmt::format("{:2000}", id * lane));
      }
      shelf.Add(*block.Finish(BlockId(id), 0));
    }
    shelf.Close();
    ScratchPages file(std::make_shared<MemoryScratch>(), 0);
    int steps = 0;
    while (!shelf.is_written() && shelf.Write(file, step_bytes)) ++steps;
    return std::pair(steps, std::string(file.Read(0, shelf.shelf().size)));
  };
  const auto [one, whole] = write(16 << 20);
  const auto [several, stepwise] = write(512 << 10);
  EXPECT_EQ(one, 1);
  EXPECT_EQ(several, 4);
  EXPECT_GT(whole.size(), 2'000'000u);
  EXPECT_TRUE(whole == stepwise);
}

TEST(ScratchPagesTest, ReadsGiveWhatWasWrittenLastWhateverIsInMemory) {
  constexpr size_t kPage = ScratchPages::kPageBytes;
  ScratchPages pages(std::make_shared<MemoryScratch>(), 8 * kPage);
  std::mt19937 random(1);
  std::string model(20 * kPage, '-');
  ASSERT_TRUE(pages.Write(0, model));
  for (int step = 0; step < 2'000; ++step) {
    if (step % 20 == 0) {
      const size_t place = random() % 19 * kPage;
      std::generate_n(&model[place], 2 * kPage, [&] { return static_cast<char>(random()); });
      ASSERT_TRUE(pages.Write(place, std::string_view(model).substr(place, 2 * kPage)));
    }
    const size_t size = 1 + random() % (step % 2 == 0 ? 100 : 2 * kPage);
    const size_t place = random() % (model.size() - size + 1);
    ASSERT_TRUE(pages.Read(place, size) == std::string_view(model).substr(place, size)) << step;
  }
  EXPECT_EQ(pages.Read(model.size() - 1, 2), "");
}

TEST_F(BlockCacheTest, OneBlockLargerThanTheCacheIsStillServed) {
  Store(*Make(1, 100'000));
  EXPECT_TRUE(cache_.Load(BlockId(1), false).ok());
  EXPECT_TRUE(cache_.Load(BlockId(1), false).ok());
}

TEST_F(BlockCacheTest, DamageIsDataLoss) {
  const std::string key = keys_.Block(BlockId(1));
  std::string value = SealValue(key, Make(1)->body());
  value[value.size() / 2] ^= 1;
  CommitBatch batch;
  batch.Put(Family::kBlocks, key, value);
  ASSERT_TRUE(store_.Commit(batch, true).ok());
  EXPECT_TRUE(absl::IsDataLoss(cache_.Load(BlockId(1), false).status()));
}

}  // namespace
}  // namespace penstock::broker
