// Queue attributes, tags and message retention in the core.

#include "gmock/gmock.h"
#include "tests/simulation/dead_letter/sqs_core.h"

namespace penstock::broker::dead_letter {
namespace {

using ::testing::ElementsAre;
using ::testing::Pair;

class QueueMetadataTest : public ::testing::Test {
 protected:
  absl::Status Update(const QueueMetadataChange& change, const std::string& queue = "source") {
    QueueCommand update = SqsCore::ForQueue(QueueVerb::kUpdate, queue);
    update.metadata = std::make_shared<QueueMetadataChange>(change);
    return core_.Ask(update).status;
  }
  void SetRetention(const std::string& queue, Span retention) {
    QueueMetadataChange change;
    change.message_retention = retention;
    EXPECT_EQ(Update(change, queue), absl::OkStatus());
  }
  uint64_t AvailableAfter(Span time, const std::string& queue) {
    core_.Advance(time);
    return core_.GetQueue(queue).queue.counters.available;
  }

  SqsCore core_;
};

TEST_F(QueueMetadataTest, ChangesAreAtomicAndDurable) {
  QueueMetadataChange change;
  change.attributes = change.tags = {{"a", "1"}, {"b", ""}};
  ASSERT_EQ(Update(change), absl::OkStatus());
  change.attributes = change.tags = {{"a", std::nullopt}};
  ASSERT_EQ(Update(change), absl::OkStatus());
  const uint64_t version = core_.GetQueue("source").queue.metadata->version;

  change.attributes = {{"c", "3"}};
  change.if_version = version + 1;
  EXPECT_TRUE(absl::IsAborted(Update(change)));
  change.if_version = version;
  for (size_t i = 0; i < QueueMetadata::kTagsMax; ++i) change.tags[std::to_string(i)] = "x";
  EXPECT_TRUE(absl::IsInvalidArgument(Update(change)));

  core_.Crash();
  const auto metadata = core_.GetQueue("source").queue.metadata;
  EXPECT_THAT(metadata->attributes, ElementsAre(Pair("b", "")));
  EXPECT_THAT(metadata->tags, ElementsAre(Pair("b", "")));
  EXPECT_EQ(metadata->version, version);
  EXPECT_THAT(core_.GetQueue("failed").dead_letter_sources, ElementsAre("source"));
}

TEST_F(QueueMetadataTest, AConditionalEnqueueNeedsTheQueueAndItsVersion) {
  EnqueueCommand send = SqsCore::ForMessage("", "body");
  send.queue_version = 0;
  EXPECT_EQ(core_.Ask(send).status, absl::OkStatus());
  SetRetention("source", kHour);
  EXPECT_TRUE(absl::IsAborted(core_.Ask(send).status));
  send.tasks.front().queue = "missing";
  EXPECT_TRUE(absl::IsNotFound(core_.Ask(send).status));
  EXPECT_TRUE(absl::IsNotFound(core_.Ask(SqsCore::ForQueue(QueueVerb::kGet, "missing")).status));
}

TEST_F(QueueMetadataTest, ANewRetentionAppliesToExistingMessages) {
  SetRetention("source", kHour);
  EnqueueCommand send = SqsCore::ForMessage("", "body");
  send.tasks.front().life_timeout = kHour;
  core_.Ask(send);  // a native task
  send.tasks.front().follows_retention = true;
  core_.Ask(send);
  SetRetention("source", 5 * kHour);
  EXPECT_EQ(AvailableAfter(2 * kHour, "source"), 1u);
  EXPECT_EQ(core_.Receive("source", 10, kSecond).size(), 1u);
  EXPECT_EQ(AvailableAfter(kMinute, "source"), 1u);
  SetRetention("source", 2 * kHour);
  EXPECT_TRUE(core_.Receive("source", 10, kSecond).empty());
}

TEST_F(QueueMetadataTest, AnUpdatedMessageFollowsTheRetentionUnlessItGetsItsOwnTimeout) {
  SetRetention("source", kHour);
  EnqueueCommand send = SqsCore::ForMessage("", "body");
  UpdateTaskCommand update;
  update.changed = send.tasks.front();
  send.tasks.front().life_timeout = kHour;
  send.tasks.front().follows_retention = true;
  for (const Span timeout : {kHour, 3 * kHour}) {
    update.task = std::get<EnqueueReply>(core_.Ask(send).value).results.at(0).task;
    update.changed.life_timeout = timeout;
    ASSERT_EQ(core_.Ask(update).status, absl::OkStatus());
  }
  SetRetention("source", 5 * kHour);
  EXPECT_EQ(AvailableAfter(2 * kHour, "source"), 2u);
  EXPECT_EQ(AvailableAfter(2 * kHour, "source"), 1u);
  EXPECT_EQ(AvailableAfter(2 * kHour, "source"), 0u);
}

TEST_F(QueueMetadataTest, DeadLetteringRestartsOnlyTheRetentionOfFifoMessages) {
  SetRetention("failed", 5 * kHour);
  for (const char* key : {"", "key"}) {
    EnqueueCommand send = SqsCore::ForMessage(key, "body");
    send.tasks.front().life_timeout = 24 * kHour;
    send.tasks.front().follows_retention = true;
    core_.Ask(send);
  }
  for (uint32_t i = 0; i < SqsCore::kMaxReceives; ++i) {
    ASSERT_EQ(core_.Receive("source", 10, kHour).size(), 2u);
    core_.Advance(kHour);
  }
  EXPECT_EQ(AvailableAfter(2 * kHour, "failed"), 2u);
  EXPECT_EQ(AvailableAfter(2 * kHour, "failed"), 1u);
  EXPECT_EQ(AvailableAfter(2 * kHour, "failed"), 0u);
}

}  // namespace
}  // namespace penstock::broker::dead_letter
