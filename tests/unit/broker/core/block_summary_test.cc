#include "broker/storage/block_summary.h"

#include <string>

#include "broker/storage/block_outline.h"
#include "broker/storage/payload_preview.h"
#include "gtest/gtest.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

TEST(BlockSummaryTest, KeepsTheBlocksOfTheWantedQueues) {
  BlockSummary summary{.first = 1'000, .count = 256, .create_time = 7, .bytes = 9, .queues = {}};
  summary.queues[QueueId(1)].set(0).set(9).set(255);
  summary.queues[QueueId(300)].set(64);
  const std::string body = summary.Encode();
  EXPECT_EQ(BlockSummary::Parse(body)->queues, summary.queues);
  const auto one = BlockSummary::Parse(body, [](QueueId queue) { return queue == QueueId(300); });
  EXPECT_EQ(one->queues.size(), 1U);
  EXPECT_EQ(one->last(), 1'255U);
  EXPECT_TRUE(absl::IsDataLoss(BlockSummary::Parse(body.substr(0, body.size() - 1)).status()));
}

std::shared_ptr<const TaskBlock> BlockOfPayloads(std::initializer_list<size_t> sizes) {
  TaskBlockBuilder builder;
  const uint32_t entry = builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5});
  for (const size_t size : sizes) {
    v1::TaskSpec spec;
    spec.set_queue("q");
    spec.set_payload(std::string(size, 'p'));
    spec.add_tags("after the payload");
    builder.AddPlain(entry, spec.SerializeAsString());
  }
  return builder.Finish(BlockId(3), 0);
}

TEST(BlockOutlineTest, HasEverythingButTheEndsOfPayloads) {
  const auto outline = BlockOutline::Parse(EncodeOutline(*BlockOfPayloads({10, 40'000})));
  ASSERT_TRUE(outline.ok()) << outline.status();
  EXPECT_EQ(outline->omitted_bytes, (std::vector<uint64_t>{0, 40'000 - kPayloadPreviewBytes}));
  EXPECT_EQ(outline->block->body(), BlockOfPayloads({10, kPayloadPreviewBytes})->body());
}

TEST(BlockOutlineTest, ASmallBlockHasNone) { EXPECT_EQ(EncodeOutline(*BlockOfPayloads({10'000})), ""); }

}  // namespace
}  // namespace penstock::broker
