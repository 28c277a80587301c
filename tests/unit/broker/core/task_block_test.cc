#include "broker/storage/task_block.h"

#include <bit>
#include <optional>
#include <string>
#include <vector>

#include "common/coding.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

constexpr Time kNow = 1'800'000'000 * kSecond;

NewTask Plain(std::string_view spec) {
  NewTask task;
  task.spec = spec;
  return task;
}

std::shared_ptr<const TaskBlock> TwoLanes() {
  TaskBlockBuilder builder;
  const uint32_t a = builder.AddEntry({LaneId(11), QueueId(1), TypeId(2), 5});
  const uint32_t b = builder.AddEntry({LaneId(12), QueueId(1), TypeId(3), 9});
  builder.Add(a, Plain("one"), kNow);
  builder.Add(b, Plain("two"), kNow);
  NewTask rich = Plain("three");
  rich.run_time = kNow + kMinute;
  rich.expire_time = kNow + 2 * kMinute;
  rich.run_timeout = 7 * kSecond;
  rich.retry = RetryPolicyChange::To(
      RetryPolicy{.max_attempts = 3, .initial_backoff = 5, .multiplier = 1.5, .max_backoff = 9, .jitter = 0.25});
  rich.unique_key = "key";
  rich.unique_window = 4 * kSecond;
  rich.result_retention = 0;
  builder.Add(a, rich, kNow);
  builder.Add(a, Plain(""), kNow);
  return builder.Finish(BlockId(77), kNow);
}

TEST(TaskBlockTest, KeepsWhatWasPutIn) {
  const auto block = TwoLanes();
  EXPECT_EQ(block->id(), BlockId(77));
  EXPECT_EQ(block->create_time(), kNow);
  ASSERT_EQ(block->slot_count(), 4u);
  EXPECT_EQ(block->lane_of(1).lane, LaneId(12));
  EXPECT_EQ(block->lane_of(1).priority, 9);
  EXPECT_EQ(block->spec(0), "one");
  EXPECT_EQ(block->spec(1), "two");
  EXPECT_EQ(block->spec(2), "three");
  EXPECT_EQ(block->spec(3), "");
  EXPECT_EQ(block->extras(0).expire_time, kNever);
  const SlotExtras& extras = block->extras(2);
  EXPECT_EQ(extras.run_time, kNow + kMinute);
  EXPECT_EQ(extras.expire_time, kNow + 2 * kMinute);
  EXPECT_EQ(extras.run_timeout, 7 * kSecond);
  EXPECT_EQ(
      extras.retry.On(RetryPolicy()),
      (RetryPolicy{.max_attempts = 3, .initial_backoff = 5, .multiplier = 1.5, .max_backoff = 9, .jitter = 0.25}));
  EXPECT_EQ(extras.unique_key, "key");
  EXPECT_EQ(extras.unique_window, 4 * kSecond);
  EXPECT_EQ(extras.result_retention, 0);
}

TEST(TaskBlockTest, APlainTaskIsEncodedAlikeBothWays) {
  TaskBlockBuilder one, other;
  for (TaskBlockBuilder* builder : {&one, &other}) builder->AddEntry({LaneId(11), QueueId(1), TypeId(2), 5});
  ASSERT_TRUE(Plain("spec").is_plain());
  EXPECT_EQ(one.Add(0, Plain("spec"), kNow), other.AddPlain(0, "spec"));
  EXPECT_EQ(one.Finish(BlockId(1), kNow)->body(), other.Finish(BlockId(1), kNow)->body());
}

// Whatever a slot keeps, or becomes something that a slot keeps.
TEST(TaskBlockTest, ATaskWithAnyOptionIsNotPlain) {
  const std::vector<void (*)(NewTask*)> options = {
      [](NewTask* task) { task->run_time = 1; },
      [](NewTask* task) { task->delay = 1; },
      [](NewTask* task) { task->expire_time = 1; },
      [](NewTask* task) { task->start_within = 1; },
      [](NewTask* task) { task->run_timeout = 1; },
      [](NewTask* task) { task->life_timeout = 1; },
      [](NewTask* task) { task->cost = 2; },
      [](NewTask* task) { task->unique_key = "key"; },
      [](NewTask* task) { task->result_retention = 0; },
      [](NewTask* task) { task->retry = RetryPolicyChange::To(RetryPolicy()); },
      [](NewTask* task) { task->retry.max_attempts = 1; },
      [](NewTask* task) { task->retry.initial_backoff = 1; },
      [](NewTask* task) { task->retry.multiplier = 1; },
      [](NewTask* task) { task->retry.max_backoff = 1; },
      [](NewTask* task) { task->retry.jitter = 0; },
      [](NewTask* task) { task->retry.backoff = Backoff::kFixed; },
  };
  for (size_t i = 0; i < options.size(); ++i) {
    NewTask task = Plain("spec");
    options[i](&task);
    EXPECT_FALSE(task.is_plain()) << i;
  }
}

TEST(TaskBlockTest, KeepsLivesAndEveryKindOfBackoff) {
  for (const Backoff backoff : {Backoff::kExponential, Backoff::kLinear, Backoff::kFixed}) {
    TaskBlockBuilder builder;
    const uint32_t entry = builder.AddEntry({LaneId(11), QueueId(1), TypeId(2), 5});
    NewTask task = Plain("one");
    task.cost = 3;
    task.life_timeout = 90 * kSecond;
    task.retry = RetryPolicyChange::To(RetryPolicy{.max_attempts = 3, .backoff = backoff});
    builder.Add(entry, task, kNow);
    builder.Add(entry, Plain("two"), kNow);
    const auto block = builder.Finish(BlockId(77), kNow);
    EXPECT_EQ(block->extras(0).cost, 3);
    EXPECT_EQ(block->extras(0).life_timeout, 90 * kSecond);
    EXPECT_EQ(block->extras(0).retry.backoff, backoff);
    EXPECT_EQ(block->extras(1).life_timeout, 0);
    EXPECT_EQ(block->spec(1), "two");
  }
}

// Written by format 3: flags 1 to 1024, one for each term.
TEST(TaskBlockTest, OldSlotsAreRead) {
  std::string body;
  PutVarint(&body, 77);
  PutSigned(&body, kNow);
  PutVarint(&body, 1);
  for (const uint64_t part : {11, 1, 2, 5}) PutVarint(&body, part);  // an entry: lane, queue, type, priority
  PutVarint(&body, 1);
  PutVarint(&body, 0);
  PutVarint(&body, 1 | 2 | 4 | 8 | 16 | 32 | 128 | 256 | 512 | 1'024);
  PutSigned(&body, kMinute);
  PutSigned(&body, 2 * kMinute);
  PutVarint(&body, 7 * kSecond);
  for (const uint64_t part : {3, 5, 9}) PutVarint(&body, part);
  for (const double part : {1.5, 0.25}) PutBig64(&body, std::bit_cast<uint64_t>(part));
  PutBytes(&body, "key");
  PutVarint(&body, 0);
  PutVarint(&body, 6 * kSecond);
  PutVarint(&body, 3);
  PutVarint(&body, 90 * kSecond);
  body.push_back(static_cast<char>(Backoff::kLinear));
  PutVarint(&body, 4);
  body += "spec";
  const auto block = TaskBlock::Parse(body);
  ASSERT_TRUE(block.ok()) << block.status();
  const SlotExtras& extras = (*block)->extras(0);
  EXPECT_EQ(extras.run_time, kNow + kMinute);
  EXPECT_EQ(extras.unique_key, "key");
  EXPECT_EQ((*block)->spec(0), "spec");
  TaskTerms terms;
  terms.expire_time = kNow + 2 * kMinute;
  terms.run_timeout = 7 * kSecond;
  terms.retry = {3, 5, 1.5, 9, 0.25, Backoff::kLinear};
  terms.unique_waiting = true;
  terms.result_retention = 6 * kSecond;
  terms.cost = 3;
  terms.life_timeout = 90 * kSecond;
  EXPECT_EQ(extras, terms);
  // Written again, as a block is when what is finished is dropped.
  const auto again = TaskBlock::Parse((*block)->Compact([](uint32_t) { return false; }));
  ASSERT_TRUE(again.ok());
  EXPECT_EQ((*again)->extras(0), terms);
  EXPECT_EQ((*again)->extras(0).run_time, kNow + kMinute);
}

template <class Value>
Value One(const Value&) {
  return static_cast<Value>(1);
}
template <class Value>
std::optional<Value> One(const std::optional<Value>&) {
  return static_cast<Value>(1);
}

TEST(TaskTermsTest, EveryTermIsStored) {
  TaskTerms terms;
  uint64_t last = 0;
  // One after the other, so that none can stand for another.
  VisitTerms(
      [&](uint64_t number, auto& value, const auto& plain) {
        EXPECT_GT(number, last);
        last = number;
        value = One(value);
        EXPECT_EQ(value != plain, &value != static_cast<void*>(&terms.cost)) << number;
        std::string stored;
        EncodeTerms(terms, &stored);
        TaskTerms read;
        EXPECT_TRUE(DecodeTerms(stored, &read));
        EXPECT_EQ(read, terms) << number;
      },
      terms, static_cast<const TaskTerms&>(TaskTerms()));
  std::string stored;
  EncodeTerms(TaskTerms(), &stored);
  EXPECT_EQ(stored, "") << "a plain task";
  EncodeTerms(terms, &stored);
  for (size_t size = 1; size < stored.size(); size += 2) {
    TaskTerms read;
    EXPECT_FALSE(DecodeTerms(stored.substr(0, size), &read)) << size;
  }
  // Of a later version.
  PutVarint(&stored, 1'000);
  PutVarint(&stored, 5);
  TaskTerms read;
  EXPECT_TRUE(DecodeTerms(stored, &read));
  EXPECT_EQ(read, terms);
}

TEST(TaskBlockTest, APartIsWhatOneEntryHas) {
  const auto block = TwoLanes();
  const TaskBlock::SlotIndex slots = block->IndexSlots();
  for (uint32_t entry = 0; entry < 2; ++entry) {
    std::string bytes;
    block->AppendPart(entry, slots.Of(entry), &bytes);
    const auto part = TaskBlock::ParsePart(bytes);
    ASSERT_TRUE(part.ok()) << part.status();
    EXPECT_EQ((*part)->id(), block->id());
    EXPECT_EQ((*part)->create_time(), block->create_time());
    EXPECT_EQ((*part)->slot_count(), block->slot_count());
    EXPECT_EQ((*part)->entry(entry).lane, block->entry(entry).lane);
    EXPECT_EQ((*part)->FreshSlots(entry), block->FreshSlots(entry));
    for (const uint16_t slot : slots.Of(entry)) {
      EXPECT_EQ((*part)->entry_of(slot), entry);
      EXPECT_EQ((*part)->lane_of(slot).lane, block->lane_of(slot).lane);
      EXPECT_EQ((*part)->spec(slot), block->spec(slot));
      EXPECT_EQ((*part)->extras(slot).run_time, block->extras(slot).run_time);
      EXPECT_EQ((*part)->extras(slot).unique_key, block->extras(slot).unique_key);
    }
    for (size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_TRUE(absl::IsDataLoss(TaskBlock::ParsePart(bytes.substr(0, size)).status())) << size;
    }
  }
}

TEST(TaskBlockTest, ARestKnowsWhatIsNotFinishedAndOutlivesItsBlock) {
  auto rest = TwoLanes()->Rest([](uint32_t slot) { return slot == 0; });
  EXPECT_FALSE(rest->Knows(0));
  EXPECT_EQ(rest->slot_count(), 4u);
  EXPECT_EQ(rest->FreshSlots(0), TwoLanes()->FreshSlots(0)) << "positions of lanes count in them";
  const auto second = rest->Rest([](uint32_t slot) { return slot != 1; });
  EXPECT_TRUE(second->FreshSlots(0).empty());
  EXPECT_EQ(second->lane_of(1).lane, LaneId(12));
  EXPECT_EQ(second->spec(1), "two");
  rest = rest->Rest([](uint32_t slot) { return slot == 1; });
  EXPECT_TRUE(rest->Knows(2));
  EXPECT_EQ(rest->spec(2), "three");
  EXPECT_EQ(rest->extras(2).unique_key, "key");
  EXPECT_EQ(rest->extras(2).run_time, kNow + kMinute);
  EXPECT_EQ(rest->Rest([](uint32_t) { return true; }), nullptr);
}

TEST(TaskBlockTest, FreshSlotsAreThoseThatAreNotScheduled) {
  const auto block = TwoLanes();
  const auto a = block->FreshSlots(0);
  EXPECT_EQ(std::vector<uint16_t>(a.begin(), a.end()), (std::vector<uint16_t>{0, 3}));
  const auto b = block->FreshSlots(1);
  EXPECT_EQ(std::vector<uint16_t>(b.begin(), b.end()), (std::vector<uint16_t>{1}));
}

TEST(TaskBlockTest, TheBuilderStartsAnewAfterABlock) {
  TaskBlockBuilder builder;
  for (uint64_t id = 1; id <= 2; ++id) {
    EXPECT_TRUE(builder.empty());
    EXPECT_EQ(builder.Add(builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5}), Plain("x"), kNow), 0u);
    EXPECT_EQ(builder.Finish(BlockId(id), kNow)->entries().size(), 1u);
  }
}

TEST(TaskBlockTest, AFullBlockHoldsEverySlot) {
  TaskBlockBuilder builder;
  const uint32_t entry = builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5});
  while (!builder.full()) builder.Add(entry, Plain("x"), kNow);
  const auto block = builder.Finish(BlockId(1), kNow);
  EXPECT_EQ(block->slot_count(), TaskId::kSlotsMax);
  EXPECT_EQ(block->FreshSlots(0).back(), TaskId::kSlotsMax - 1);
}

TEST(TaskBlockTest, CompactingDropsPayloadsAndKeepsTheRest) {
  const auto block = TwoLanes();
  auto compacted = TaskBlock::Parse(block->Compact([](uint32_t slot) { return slot < 2; }));
  ASSERT_TRUE(compacted.ok());
  EXPECT_TRUE((*compacted)->dropped(0));
  EXPECT_TRUE((*compacted)->dropped(1));
  EXPECT_FALSE((*compacted)->dropped(2));
  EXPECT_EQ((*compacted)->spec(0), "");
  EXPECT_EQ((*compacted)->spec(2), "three");
  EXPECT_EQ((*compacted)->extras(2).unique_key, "key");
  EXPECT_EQ((*compacted)->lane_of(1).lane, LaneId(12));
  EXPECT_EQ((*compacted)->FreshSlots(0).size(), 2u);
  // Twice: what was dropped stays so.
  auto again = TaskBlock::Parse((*compacted)->Compact([](uint32_t slot) { return slot == 3; }));
  ASSERT_TRUE(again.ok());
  EXPECT_TRUE((*again)->dropped(0));
  EXPECT_EQ((*again)->spec(2), "three");
}

TEST(TaskBlockTest, BrokenBytesAreDataLossNotACrash) {
  const std::string body = TwoLanes()->body();
  for (size_t size = 0; size < body.size(); ++size) {
    EXPECT_FALSE(TaskBlock::Parse(body.substr(0, size)).ok()) << size;
  }
  EXPECT_FALSE(TaskBlock::Parse(body + "x").ok());
  for (size_t at = 0; at < body.size(); ++at) {
    for (int bit = 0; bit < 8; ++bit) {
      std::string broken = body;
      broken[at] = static_cast<char>(broken[at] ^ (1 << bit));
      auto block = TaskBlock::Parse(broken);  // the envelope's checksum finds these; here nothing may go astray
      if (!block.ok()) continue;
      for (uint32_t slot = 0; slot < (*block)->slot_count(); ++slot) (void)(*block)->spec(slot);
    }
  }
}

}  // namespace
}  // namespace penstock::broker
