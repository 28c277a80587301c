#include "broker/storage/reclaim_plan.h"

#include <algorithm>
#include <string>

#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

constexpr uint64_t kMiB = 1 << 20;
const DiskState kRoomy;
const DiskState kShort{/*free_bytes=*/1024 * kMiB, /*is_short=*/true};

TableFile File(int level, uint64_t mebibytes, uint64_t puts, uint64_t deletions, const std::string& smallest,
               const std::string& largest) {
  return {level, mebibytes * kMiB, puts + deletions, deletions, smallest, largest, /*busy=*/false};
}

TEST(ReclaimPlanTest, MemtablesWithDeletionsAreFlushedOnceTheyHaveWaited) {
  BufferedData buffered{/*deletions=*/100, /*frees=*/50 * kMiB, /*memory_bytes=*/8 * kMiB, absl::Seconds(19)};
  EXPECT_FALSE(IsTimeToFlush(buffered, kRoomy));
  EXPECT_TRUE(IsTimeToFlush(buffered, kShort));
  buffered.waited = absl::Seconds(20);
  EXPECT_TRUE(IsTimeToFlush(buffered, kRoomy));
  // A backlog that grows, or stands still, frees nothing.
  buffered.deletions = 0;
  EXPECT_FALSE(IsTimeToFlush(buffered, kShort));
}

TEST(ReclaimPlanTest, LittleWaitsForMinutesNotForEver) {
  BufferedData buffered{/*deletions=*/1, /*frees=*/1000, /*memory_bytes=*/kMiB, absl::Minutes(9)};
  EXPECT_FALSE(IsTimeToFlush(buffered, kRoomy));
  EXPECT_FALSE(IsTimeToFlush(buffered, kShort));
  buffered.waited = absl::Minutes(10);
  EXPECT_TRUE(IsTimeToFlush(buffered, kRoomy));
}

TEST(ReclaimPlanTest, NothingIsWrittenWhereItHasNoRoom) {
  const DiskState full{/*free_bytes=*/9 * kMiB, /*is_short=*/true};
  EXPECT_FALSE(IsTimeToFlush({10, 50 * kMiB, /*memory_bytes=*/8 * kMiB, absl::Hours(1)}, full));
  EXPECT_TRUE(IsTimeToFlush({10, 50 * kMiB, /*memory_bytes=*/2 * kMiB, absl::Hours(1)}, full));
  Rewrite rewrite;
  rewrite.reads_bytes = 100 * kMiB;
  rewrite.frees_bytes = 90 * kMiB;
  EXPECT_FALSE(IsWorthIt(rewrite, absl::Hours(1), full));
  rewrite.frees_bytes = 100 * kMiB;  // nothing is written then
  EXPECT_TRUE(IsWorthIt(rewrite, absl::Hours(1), full));
}

TEST(ReclaimPlanTest, DeletionsOfAllThatAFamilyHasFreeItAtOnceWhenSpaceIsShort) {
  const FamilyFiles family{{File(0, 1, 0, 150, "a", "z"), File(6, 64, 75, 0, "a", "m"), File(6, 64, 75, 0, "n", "z")},
                           std::nullopt};
  const std::optional<Rewrite> rewrite = FindDeadData(family);
  ASSERT_TRUE(rewrite.has_value());
  EXPECT_EQ(rewrite->begin, "a");
  EXPECT_EQ(rewrite->end, "z");
  EXPECT_FALSE(rewrite->merges);
  EXPECT_EQ(rewrite->reads_bytes, 129 * kMiB);
  EXPECT_EQ(rewrite->frees_bytes, 129 * kMiB);
  EXPECT_EQ(DeadBytes(family), 129 * kMiB);
  EXPECT_EQ(WaitUsedBy(*rewrite), absl::ZeroDuration());
  EXPECT_FALSE(IsWorthIt(*rewrite, absl::Seconds(10), kRoomy));
  EXPECT_TRUE(IsWorthIt(*rewrite, absl::Seconds(20), kRoomy));
  EXPECT_TRUE(IsWorthIt(*rewrite, absl::ZeroDuration(), kShort));
}

// One of a hundred large blocks is dead in each file: not worth writing them all anew, but for at a slow rate.
TEST(ReclaimPlanTest, FewDeletionsInALargeBacklogAreClearedAtASlowRate) {
  FamilyFiles family{{File(0, 1, 0, 10, "a", "z")}, std::nullopt};
  for (char name = 'a'; name < 'k'; ++name) {
    family.files.push_back(File(6, 60, 100, 0, std::string(1, name) + "0", std::string(1, name) + "9"));
  }
  const std::optional<Rewrite> rewrite = FindDeadData(family);
  ASSERT_TRUE(rewrite.has_value());
  EXPECT_EQ(rewrite->reads_bytes, 601 * kMiB);
  EXPECT_EQ(rewrite->end, rewrite->begin) << "level 0 goes down, and takes no more with it";
  EXPECT_EQ(WaitUsedBy(*rewrite), absl::ZeroDuration()) << "the files below do not wait a second time";
  EXPECT_NEAR(static_cast<double>(rewrite->frees_bytes), 6.0 * kMiB, kMiB);
  EXPECT_FALSE(IsWorthIt(*rewrite, absl::Seconds(600), kRoomy));
  EXPECT_TRUE(IsWorthIt(*rewrite, absl::Seconds(601), kRoomy));
  EXPECT_FALSE(IsWorthIt(*rewrite, absl::Seconds(30), {600 * kMiB, /*is_short=*/true}));
  EXPECT_TRUE(IsWorthIt(*rewrite, absl::Seconds(40), {2048 * kMiB, /*is_short=*/true}));
}

TEST(ReclaimPlanTest, OfSeveralFilesTheOneThatFreesMostForItsPriceComesFirst) {
  const FamilyFiles family{{File(5, 10, 90, 10, "a", "c"), File(5, 10, 20, 80, "m", "p"), File(6, 64, 100, 0, "a", "f"),
                            File(6, 64, 100, 0, "m", "z")},
                           std::nullopt};
  const std::optional<Rewrite> rewrite = FindDeadData(family);
  ASSERT_TRUE(rewrite.has_value());
  EXPECT_EQ(rewrite->begin, "m");
  EXPECT_EQ(rewrite->reads_bytes, 74 * kMiB);
  EXPECT_NEAR(absl::ToDoubleSeconds(WaitUsedBy(*rewrite)), 74.0 / 3, 0.1);
}

// 10 of 60 MiB are dead, but the other 50 would stand there twice meanwhile.
TEST(ReclaimPlanTest, WhatThereIsNoRoomToRewriteIsNotAboutToBeFreed) {
  const FamilyFiles family{{File(5, 1, 1, 10, "a", "z"), File(6, 60, 60, 0, "a", "z"), File(5, 1, 1, 9, "zb", "zc"),
                            File(6, 1, 10, 0, "zb", "zc")},
                           std::nullopt};
  const DiskState roomy{200 * kMiB, /*is_short=*/true};
  const DiskState tight{20 * kMiB, /*is_short=*/true};
  EXPECT_EQ(FindDeadData(family, roomy)->begin, "zb") << "the one that frees most for its price";
  EXPECT_GT(DeadBytes(family, roomy), 10 * kMiB);
  EXPECT_LE(DeadBytes(family, tight), 2 * kMiB);
  EXPECT_EQ(FindDeadData(family, tight)->begin, "zb");
}

TEST(ReclaimPlanTest, WhatARangeHasDeletedIsKnownByTheFirstKeyThatLives) {
  FamilyFiles family{{File(0, 1, 10, 1, "a", "k"), File(6, 20, 100, 0, "a", "e"), File(6, 20, 100, 0, "f", "k")}, "g"};
  std::optional<Rewrite> rewrite = FindDeadData(family);
  ASSERT_TRUE(rewrite.has_value());
  EXPECT_EQ(rewrite->frees_bytes, 20 * kMiB);
  family.first_living = "";  // none lives
  EXPECT_EQ(FindDeadData(family)->frees_bytes, 41 * kMiB);
}

TEST(ReclaimPlanTest, NothingIsDoneWhereNothingIsDeadOrACompactionIsUnderWay) {
  EXPECT_FALSE(FindDeadData({}).has_value());
  EXPECT_EQ(DeadBytes({}), 0);
  FamilyFiles family{{File(0, 1, 5, 0, "a", "z"), File(6, 64, 100, 0, "a", "m")}, std::nullopt};
  EXPECT_FALSE(FindDeadData(family).has_value());
  EXPECT_EQ(DeadBytes(family), 0);
  // Deletions on the last level delete nothing any more.
  family.files.pop_back();
  family.files.push_back(File(6, 64, 100, 50, "a", "m"));
  EXPECT_FALSE(FindDeadData(family).has_value());
  family.files.front().deletions = 5;
  EXPECT_TRUE(FindDeadData(family).has_value());
  family.files.back().busy = true;
  EXPECT_FALSE(FindDeadData(family).has_value());
}

// One file more every 6 s for five hours, each moved to the last level as it is.
TEST(ReclaimPlanTest, SmallNeighboursAreMergedSeldomAndTheirNumberStaysBounded) {
  constexpr int kFiles = 3'000;
  constexpr uint64_t kBytes = 1'700'000;
  FamilyFiles family{{}, std::nullopt};
  uint64_t written = 0;
  size_t most = 0;
  for (int i = 0; i < kFiles; ++i) {
    const std::string key = std::to_string(100'000 + i);
    family.files.push_back({6, kBytes, 100, 0, key + "a", key + "z", false});
    while (const std::optional<Rewrite> merge = FindSmallNeighbours(family)) {
      EXPECT_TRUE(merge->merges);
      EXPECT_LE(merge->reads_bytes, 64 * kMiB);
      written += merge->reads_bytes;
      const auto merged = [&](const TableFile& file) {
        return merge->begin <= file.smallest && file.largest <= merge->end;
      };
      std::erase_if(family.files, merged);
      family.files.push_back({6, merge->reads_bytes, 100, 0, merge->begin, merge->end, false});
    }
    most = std::max(most, family.files.size());
  }
  EXPECT_LE(most, 150);
  EXPECT_LE(written, 3 * kFiles * kBytes);
}

TEST(ReclaimPlanTest, EnqueuesGoOnWhileDeadDataAreFreed) {
  EXPECT_TRUE(HasRoom(/*free_bytes=*/100, /*watermark=*/100, /*dead_bytes=*/0));
  EXPECT_FALSE(HasRoom(99, 100, 0));
  EXPECT_TRUE(HasRoom(60, 100, 40));
  EXPECT_FALSE(HasRoom(60, 100, 39));
  // Not to the last byte, for it is an estimate.
  EXPECT_FALSE(HasRoom(49, 100, 1000));
}

TEST(ReclaimPlanTest, LogsThatNearlyFillTheDiskAreFlushedWithTheHelpOfTheReserve) {
  const BufferedData logs{.deletions = 150, .frees = 40 << 20, .memory_bytes = 2 << 20, .waited = absl::Seconds(5)};
  EXPECT_FALSE(IsTimeToFlush(logs, {.free_bytes = 3 << 20, .is_short = true}));
  EXPECT_TRUE(IsTimeToFlush(logs, {.free_bytes = 3 << 20, .is_short = true, .reserve_bytes = 4 << 20}));
  EXPECT_TRUE(IsTimeToFlush(logs, {.free_bytes = 0, .is_short = true, .reserve_bytes = 64 << 20}));
}

}  // namespace
}  // namespace penstock::broker
