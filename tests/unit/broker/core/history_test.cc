#include "broker/storage/history.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "broker/storage/keys.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

using std::string_view_literals::operator""sv;

FinishedTask Finished(uint32_t slot, std::string_view worker, std::string_view result) {
  FinishedTask task;
  task.task = TaskId(0, 5, slot);
  task.queue = QueueId(1);
  task.type = TypeId(2);
  task.priority = 7;
  task.token = FencingToken(100 + slot);
  task.worker = worker;
  task.create_time = 900;
  task.start_time = 950;
  task.content_type = "text/plain";
  task.result = result;
  return task;
}

TEST(HistoryTest, KeepsEveryTaskWithItsWorkerAndResult) {
  HistoryBuilder builder;
  builder.Add(Finished(0, "a", "r0"), 1'000);
  builder.Add(Finished(1, "b", ""), 1'000);
  FinishedTask again = Finished(2, "a", "r2");
  again.record = "its record";
  builder.Add(again, 1'000);
  EXPECT_EQ(builder.TokenOf(TaskId(0, 5, 1)), FencingToken(101));
  EXPECT_EQ(builder.TokenOf(TaskId(0, 5, 3)), std::nullopt);
  const std::string body = builder.Finish(1'000);
  EXPECT_TRUE(builder.empty());
  std::vector<std::string> seen;
  ASSERT_TRUE(VisitHistory(body, [&](const FinishedTask& task) {
                seen.push_back(std::to_string(task.task.slot()) + std::string(task.worker) + std::string(task.result));
                EXPECT_EQ(task.create_time, 900);
                EXPECT_EQ(task.start_time, 950);
                EXPECT_EQ(task.end_time, 1'000);
                EXPECT_EQ(task.priority, 7);
                EXPECT_EQ(task.record, task.task.slot() == 2 ? "its record" : "");
                EXPECT_EQ(task.token, FencingToken(100 + task.task.slot()));
                return true;
              }).ok());
  EXPECT_EQ(seen, (std::vector<std::string>{"0ar0", "1b", "2ar2"}));
}

TEST(HistoryTest, AVisitorMayStop) {
  HistoryBuilder builder;
  for (uint32_t slot = 0; slot < 3; ++slot) builder.Add(Finished(slot, "a", "r"), 1'000);
  int visits = 0;
  EXPECT_TRUE(VisitHistory(builder.Finish(1'000), [&](const FinishedTask&) { return ++visits < 2; }).ok());
  EXPECT_EQ(visits, 2);
}

TEST(HistoryTest, BrokenRecordsAreDataLoss) {
  HistoryBuilder builder;
  builder.Add(Finished(0, "a", "result"), 1'000);
  const std::string body = builder.Finish(1'000);
  for (size_t size = 1; size < body.size(); ++size) {
    int visits = 0;
    const absl::Status status = VisitHistory(body.substr(0, size), [&](const FinishedTask&) { return ++visits > 0; });
    EXPECT_TRUE(!status.ok() || visits == 0) << size;
  }
  // The last entry names a worker that is not in the list.
  HistoryBuilder other;
  other.Add(Finished(0, "a", "result"), 1'000);
  std::string nameless = other.Finish(1'000);
  nameless[2] = 0;       // workers: none
  nameless.erase(3, 2);  // "a"
  EXPECT_TRUE(absl::IsDataLoss(VisitHistory(nameless, [](const FinishedTask&) { return true; })));
}

TEST(HistoryTest, DetachedValuesCountAsStoredBytes) {
  HistoryBuilder builder;
  FinishedTask large = Finished(0, "a", "");
  large.detached_result_bytes = 5'000;
  large.detached_payload_bytes = 70'000;
  builder.Add(large, 1'000);
  builder.Add(Finished(1, "a", ""), 1'000);
  std::vector<int64_t> bytes;
  ASSERT_TRUE(VisitHistory(builder.Finish(1'000), [&](const FinishedTask& task) {
                bytes.push_back(StoredBytes(task));
                return true;
              }).ok());
  EXPECT_EQ(bytes, (std::vector<int64_t>{75'026, 26}));
}

TEST(HistoryTest, ASlotHasOnlyTheAddressesThatCoverIt) {
  using Addresses = std::vector<HistoryAddress>;
  const HistoryAddress shared = {1, 2};
  const HistoryAddress own = {UINT32_MAX, UINT64_MAX, QueueId(9), 300};
  AddressList list;
  for (const uint32_t slot : {5, 7, 3}) list.Add(own, slot);
  list.Add(shared, 4);
  list.Add(own, TaskId::kSlotsMax - 1);
  EXPECT_EQ(list.Find(2), Addresses());
  EXPECT_EQ(list.Find(3), Addresses{own});
  EXPECT_EQ(list.Find(4), (Addresses{shared, own}));
  EXPECT_EQ(list.Find(7), Addresses{own});
  EXPECT_EQ(list.Find(8), Addresses());
  EXPECT_EQ(list.Find(TaskId::kSlotsMax - 1), Addresses{own});
  EXPECT_EQ(DecodeAddresses(list.body()).value(), (Addresses{shared, own}));
  EXPECT_EQ(list.LastBucket(), UINT32_MAX);
  EXPECT_EQ(AddressList::Decode(list.body())->body(), list.body());
  EXPECT_FALSE(DecodeAddresses(list.body().substr(0, list.body().size() - 1)).ok());
}

TEST(HistoryTest, AddressesOfOlderFormatsCoverAllSlots) {
  const std::vector<HistoryAddress> addresses = {{1, 2}, {128, 3}};
  for (const std::string_view body : {"\x01\x02\x80\x01\x03"sv, "\x00\x02\x04\xfe\x01\x02"sv}) {
    EXPECT_EQ(DecodeAddresses(body, 9).value(), addresses);
    EXPECT_EQ(AddressList::Decode(body)->Find(TaskId::kSlotsMax - 1), addresses);
    EXPECT_FALSE(DecodeAddresses(body.substr(0, body.size() - 1)).ok());
  }
}

TEST(HistoryTest, TheOnlyTaskOfANearCommitTakesThreeBytes) {
  AddressList list;
  list.Add({30'000'000, 5'000'000'000, QueueId(1)}, 0);
  const size_t first = list.body().size();
  for (uint32_t i = 1; i <= 100; ++i) list.Add({30'000'000, 5'000'000'000 + uint64_t{7} * i, QueueId(1)}, i);
  EXPECT_EQ(list.body().size(), first + 300);
}

TEST(HistoryTest, KeysSortLikeTheirAddresses) {
  const Keys keys(3);
  const std::vector<HistoryAddress> sorted = {
      {1, 9}, {1, 9, {}, 1}, {1, 10}, {1, 2, QueueId(1)}, {1, 2, QueueId(1), 256}, {1, 1, QueueId(2)}, {2, 1}};
  EXPECT_TRUE(std::ranges::is_sorted(sorted));
  EXPECT_TRUE(std::ranges::is_sorted(sorted, {}, [&](const HistoryAddress& one) { return keys.History(one); }));
  for (const HistoryAddress& address : sorted) EXPECT_EQ(Keys::AddressOfHistory(keys.History(address)), address);
  const std::string detached = keys.DetachedResult(1, TaskId(3, 5, 0));
  EXPECT_EQ(Keys::AddressOfHistory(detached), std::nullopt);
  EXPECT_LT(keys.PastHistoryOf(1, QueueId()), detached);
  EXPECT_LT(detached, keys.History({1, 0, QueueId(1)}));
}

}  // namespace
}  // namespace penstock::broker
