#include "broker/storage/history.h"

#include <string>
#include <vector>

#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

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

TEST(HistoryTest, AddressesComeBack) {
  const std::vector<HistoryAddress> addresses = {{1, 2}, {UINT32_MAX, UINT64_MAX}, {0, 0}};
  auto decoded = DecodeAddresses(AddressList(addresses).body());
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(*decoded, addresses);
  EXPECT_FALSE(DecodeAddresses("\x01").ok());
  EXPECT_FALSE(DecodeAddresses(std::string_view("\x00\x02", 2)).ok());
}

TEST(HistoryTest, AddressesOfFormatThreeAreRead) {
  const std::vector<HistoryAddress> addresses = {{1, 2}, {128, 3}};
  EXPECT_EQ(DecodeAddresses("\x01\x02\x80\x01\x03").value(), addresses);
}

TEST(HistoryTest, AddressOfANearCommitTakesTwoBytesAndARepeatedOneNone) {
  AddressList list;
  list.Add({30'000'000, 5'000'000'000});
  const size_t first = list.body().size();
  for (uint32_t i = 1; i <= 100; ++i) {
    for (int task = 0; task < 3; ++task) list.Add({30'000'000 + i / 50, 5'000'000'000 + uint64_t{7} * i});
  }
  EXPECT_EQ(list.body().size(), first + 200);
  EXPECT_EQ(list.ToVector().size(), 101u);
  EXPECT_EQ(list.ToVector().back(), (HistoryAddress{30'000'002, 5'000'000'700}));
}

}  // namespace
}  // namespace penstock::broker
