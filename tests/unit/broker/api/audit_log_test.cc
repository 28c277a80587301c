// When the audit looks for what has expired. What it records: tests/features/web/access_test.py.

#include "broker/api/access/audit_log.h"

#include <memory>
#include <string>

#include "broker/storage/memory_store.h"
#include "broker/storage/records.h"
#include "common/coding.h"
#include "gtest/gtest.h"
#include "tests/support/fake_door.h"

namespace penstock::broker {
namespace {

class SnapshotCountingDoor final : public FakeDoor {
 public:
  using FakeDoor::FakeDoor;
  std::unique_ptr<StoreReader> Snapshot() const override {
    ++snapshots;
    return FakeDoor::Snapshot();
  }
  mutable int snapshots = 0;
};

class AuditLogTest : public ::testing::Test {
 protected:
  AuditLogTest() { door_.SetStore(&store_); }

  void Put(uint64_t position, Span age) {
    std::string id;
    PutBig64(&id, position);
    const std::string key = Keys(0).OfApi(ApiRecord::kAuditEntry, id);
    records::AuditRecord record;
    record.set_time(context_.WallNow() - age);
    CommitBatch batch;
    batch.Put(Family::kMeta, key, SealRecord(key, record));
    ASSERT_TRUE(store_.Commit(batch, /*sync=*/true).ok());
    audit_.EnterEngine();
  }
  // RocksDB writes the files of its last level anew whenever a snapshot is released.
  int SnapshotsOfLaterLooks() {
    audit_.Expire();
    door_.snapshots = 0;
    for (int second = 0; second < 3; ++second) audit_.Expire();
    return door_.snapshots;
  }

  MemoryStore store_;
  TicketTable tickets_;
  SnapshotCountingDoor door_{tickets_};
  OpenCalls calls_;
  ReadPool reads_;
  ManualClock clock_;
  Allowance held_back_{1 << 20};
  ApiContext context_{door_, tickets_, calls_, reads_, clock_, ApiLimits(), held_back_, "1"};
  AuditLog audit_{context_, {.retention = kHour}};
};

TEST_F(AuditLogTest, TheOnlyEntryIsNotLookedAtEverySecond) {
  Put(1, 0);
  EXPECT_EQ(SnapshotsOfLaterLooks(), 0);
  Put(2, 0);
  EXPECT_EQ(SnapshotsOfLaterLooks(), 0);
  EXPECT_EQ(door_.waiting(), 0u);
}

TEST_F(AuditLogTest, AnOldEntryStaysUntilThereIsANewerOne) {
  Put(500, 2 * kHour);
  EXPECT_EQ(SnapshotsOfLaterLooks(), 0);
  EXPECT_EQ(door_.waiting(), 0u);
  Put(501, 0);
  EXPECT_EQ(SnapshotsOfLaterLooks(), 0);
  ASSERT_EQ(door_.waiting(), 1u);
  const auto deletion = door_.Take<PutRecordsCommand>();
  ASSERT_EQ(deletion.records.size(), 1u);
  EXPECT_EQ(Decoder(deletion.records[0].id).Big64(), 500u);
  door_.Answer(deletion.ticket, std::monostate());
}

}  // namespace
}  // namespace penstock::broker
