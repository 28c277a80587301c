#include "broker/core/cache/young_keys.h"

#include <map>
#include <random>
#include <string>

#include "broker/core/state/commit_builder.h"
#include "broker/storage/memory_store.h"
#include "fmt/format.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

constexpr Time kMoment = 100 * kSecond;

class YoungKeysTest : public ::testing::Test {
 protected:
  void Commit() {
    const CommitBatch batch = commit_.Seal();
    ASSERT_TRUE(store_->Commit(batch, true).ok());
    commit_.Committed();
    changes_ += young_.changes();
    young_.ClearChanges();
  }
  int Stored() const {
    int count = 0;
    EXPECT_TRUE(store_->Scan(Family::kIndex, "", "", [&](auto, auto) { return ++count > 0; }).ok());
    return count;
  }
  void PutNew(std::string_view key, std::string_view value, Time now = kMoment) {
    commit_.PutYoung(Family::kIndex, key, std::string(value), /*is_new=*/true, now);
  }
  bool SettleOld(Time now, uint64_t before, int count) {
    return commit_.SettleOld(now, before, count, [this](Family, std::string_view key) { settled_ += key; });
  }
  std::string Read(std::string_view key) const { return commit_.Get(Family::kIndex, key).value_or("none"); }

  std::unique_ptr<Store> store_ = std::make_unique<MemoryStore>();
  YoungKeys young_;
  CommitBuilder commit_{*store_, young_};
  std::string settled_;
  std::string changes_;  // of all commits
};

TEST_F(YoungKeysTest, AKeyThatGoesSoonNeverReachesTheStore) {
  PutNew("a", "1");
  EXPECT_EQ(Read("a"), "1");
  Commit();
  EXPECT_EQ(Read("a"), "1");
  commit_.Delete(Family::kIndex, "a");
  EXPECT_EQ(Read("a"), "none");
  EXPECT_TRUE(commit_.empty()) << "not even its deletion";
  EXPECT_EQ(Stored(), 0);
}

TEST_F(YoungKeysTest, AKeyThatLivesOnIsSettled) {
  PutNew("old", "1");
  PutNew("new", "2", kMoment + 5 * kSecond);
  EXPECT_TRUE(SettleOld(kMoment + YoungKeys::kYoungFor - 1, 0, 10));
  EXPECT_EQ(young_.size(), 2u);
  EXPECT_TRUE(SettleOld(kMoment + YoungKeys::kYoungFor, 0, 10));
  EXPECT_EQ(young_.size(), 1u);
  Commit();
  EXPECT_EQ(settled_, "old");
  EXPECT_EQ(*store_->Get(Family::kIndex, "old"), "1");
  commit_.Delete(Family::kIndex, "old");
  Commit();
  EXPECT_EQ(Stored(), 0);
}

TEST_F(YoungKeysTest, WhoeverReadsTheStoreGetsWhatWasWrittenBeforeHeAsked) {
  for (int i = 0; i < 10; ++i) PutNew(fmt::format("{}", i), "x");
  const uint64_t asked = young_.next_number();
  PutNew("later", "x");
  EXPECT_FALSE(SettleOld(kMoment, asked, 4));
  EXPECT_FALSE(SettleOld(kMoment, asked, 4));
  EXPECT_TRUE(SettleOld(kMoment, asked, 4));
  Commit();
  EXPECT_EQ(Stored(), 10);
  EXPECT_EQ(young_.size(), 1u);
}

TEST_F(YoungKeysTest, FewOldKeysAreFoundAmongManyInBoundedSteps) {
  PutNew("z", std::string(YoungKeys::kValueBytesMax, 'v'));
  for (int i = 0; i < 1'000; ++i) PutNew(fmt::format("{}", i), "x", kMoment + 5 * kSecond);
  int steps = 1;
  for (; !SettleOld(kMoment + YoungKeys::kYoungFor, 0, 4); ++steps) PutNew("0", "anew", kMoment + 6 * kSecond);
  EXPECT_GT(steps, 10);
  EXPECT_EQ(settled_, "z");
  EXPECT_EQ(Read("z").size(), YoungKeys::kValueBytesMax);
  EXPECT_TRUE(SettleOld(kMoment + YoungKeys::kYoungFor + kSecond, 0, 4)) << "no sweep until the next ones are old";
}

TEST_F(YoungKeysTest, ADeletionReachesWhatTheStoreHadBefore) {
  commit_.Put(Family::kIndex, "a", "1");
  Commit();
  commit_.PutYoung(Family::kIndex, "a", "2", /*is_new=*/false, kMoment);
  Commit();
  EXPECT_EQ(Read("a"), "2");
  commit_.Delete(Family::kIndex, "a");
  Commit();
  EXPECT_EQ(Read("a"), "none");
  EXPECT_EQ(Stored(), 0);
}

TEST_F(YoungKeysTest, KeysOfAllLengthsKeepTheirOrder) {
  const std::string longest(YoungKeys::kKeyBytesMax, '\xff');
  PutNew("a", "1");
  PutNew(std::string("a\0", 2), "2");
  PutNew("a\x80", "3");
  PutNew(longest, "4");
  const auto values = [&](std::string_view begin, std::string_view end) {
    std::string all;
    for (YoungKeys::Range range(young_, Family::kIndex, begin, end); !range.done(); range.Next()) all += range.value();
    return all;
  };
  EXPECT_EQ(values("", ""), "1234");
  EXPECT_EQ(values(std::string("a\0", 2), longest), "23");
  EXPECT_EQ(values("b", longest + "x"), "4");
  EXPECT_EQ(values(longest + "x", ""), "");
  EXPECT_EQ(Read(longest + "x"), "none");
}

TEST_F(YoungKeysTest, BrokenChangesAreDataLoss) {
  PutNew("a", "1");
  PutNew("b", "2");
  const std::string changes = young_.changes();
  for (size_t size = 1; size < changes.size(); ++size) {
    YoungKeys replayed;
    const absl::Status status = replayed.Apply(changes.substr(0, size));
    EXPECT_TRUE(status.ok() ? replayed.size() == 1 : absl::IsDataLoss(status)) << size;
  }
  EXPECT_TRUE(absl::IsDataLoss(YoungKeys().Apply("\x09\x01x")));
}

// Against a map; and what a replay, a checkpoint and a view of the store show is the same.
TEST_F(YoungKeysTest, ReadsAndReplaysTellWhatWasWritten) {
  std::mt19937 random(7);
  const auto below = [&](uint32_t n) { return static_cast<int>(random() % n); };
  std::map<std::string, std::string> model;
  const auto scan = [](const auto& reader) {
    std::map<std::string, std::string> out;
    EXPECT_TRUE(reader
                    .Scan(Family::kIndex, "", "",
                          [&](std::string_view key, std::string_view value) {
                            EXPECT_TRUE(out.empty() || std::string_view(std::prev(out.end())->first) < key);
                            out.emplace(key, value);
                            return true;
                          })
                    .ok());
    return out;
  };
  for (int step = 0; step < 2'000; ++step) {
    const std::string key = fmt::format("{:02}", below(40));
    const std::string value = fmt::format("v{:{}}", step, 1 + below(12));
    switch (below(8)) {
      case 0:
      case 1:
        commit_.Put(Family::kIndex, key, value);
        model[key] = value;
        break;
      case 2:
      case 3:
      case 4:
        commit_.PutYoung(Family::kIndex, key, value, !model.contains(key), step);
        model[key] = value;
        break;
      case 5:
      case 6:
        commit_.Delete(Family::kIndex, key);
        model.erase(key);
        break;
      default:
        if (below(3) == 0) commit_.Settle(Family::kIndex, key);
        if (below(3) == 0) (void)SettleOld(0, young_.next_number() - 5, below(4) + 1);
        Commit();
    }
    ASSERT_EQ(Read(key), model.contains(key) ? model[key] : "none") << step;
    if (step % 50 == 0) {
      ASSERT_EQ(scan(commit_), model) << step;
    }
  }
  Commit();
  YoungKeys replayed;
  ASSERT_TRUE(replayed.Apply(changes_).ok());
  YoungKeys checkpoint;
  std::string from;
  do {
    std::string piece;
    from = young_.AddAll(from, 30, &piece);
    ASSERT_TRUE(checkpoint.Apply(piece).ok());
  } while (!from.empty());
  ASSERT_FALSE(young_.empty());
  EXPECT_EQ(scan(CommitBuilder(*store_, replayed)), model);
  EXPECT_EQ(scan(CommitBuilder(*store_, checkpoint)), model);
  EXPECT_EQ(scan(*WithYoungKeys(std::move(store_), young_)->Snapshot()), model);
}

}  // namespace
}  // namespace penstock::broker
