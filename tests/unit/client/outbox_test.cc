#include <string>
#include <vector>

#include "client/outbox/enqueue.h"
#include "client/trace_context.h"
#include "common/status_details.h"
#include "gtest/gtest.h"

namespace penstock::outbox {
namespace {

class EnqueueInTest : public ::testing::Test {
 protected:
  EnqueueInTest() {
    tx_.execute = [this](const Insert& insert) {
      inserts_.push_back(insert);
      return absl::OkStatus();
    };
  }

  std::string RejectedField() const { return std::string(FieldOf(EnqueueIn(tx_, task_).status())); }

  std::vector<Insert> inserts_;
  Transaction tx_;
  NewTask task_{.queue = "mail", .type = "mail.receipt", .payload = "\xff"};
};

TEST_F(EnqueueInTest, TaskBecomesStatementAndParameters) {
  const absl::StatusOr<std::string> uid = EnqueueIn(tx_, task_);
  ASSERT_TRUE(uid.ok()) << uid.status();
  const Insert& insert = inserts_.at(0);
  EXPECT_EQ(insert.statement,
            "INSERT INTO \"penstock_outbox\" (uid, queue, type, payload, options) VALUES ($1, $2, $3, $4, $5)");
  EXPECT_EQ(insert.uid, *uid);
  EXPECT_EQ(insert.queue, "mail");
  EXPECT_EQ(insert.type, "mail.receipt");
  EXPECT_EQ(insert.payload, "\xff");
  EXPECT_EQ(insert.options, R"({"contentType":""})");
}

TEST_F(EnqueueInTest, MysqlGetsItsQuotesAndAsciiOptions) {
  tx_.dialect = Dialect::kMysql;
  tx_.table = "Shop.order";
  task_.options.group = "é€😀";
  ASSERT_TRUE(EnqueueIn(tx_, task_).ok());
  EXPECT_EQ(inserts_.at(0).statement,
            "INSERT INTO `Shop`.`order` (uid, queue, type, payload, options) VALUES (?, ?, ?, ?, ?)");
  const std::string expected = R"({"contentType":"","group":"\u00e9\u20ac\ud83d\ude00"})";
  EXPECT_EQ(inserts_.at(0).options, expected);
}

TEST_F(EnqueueInTest, RowContinuesTheTrace) {
  const std::string parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
  const TraceScope scope(TraceContext{.traceparent = parent});
  ASSERT_TRUE(EnqueueIn(tx_, task_).ok());
  EXPECT_NE(inserts_.at(0).options.find(parent), std::string::npos);
}

TEST_F(EnqueueInTest, InvalidTaskOrTableFailsBeforeTheInsert) {
  task_.options.run_time = task_.options.expire_time = absl::FromUnixSeconds(1'000'000'000);
  EXPECT_EQ(RejectedField(), "expire_time");
  task_.options.initial_backoff = absl::Hours(1);
  task_.options.max_backoff = absl::Minutes(1);
  EXPECT_EQ(RejectedField(), "max_backoff");
  task_.options.tags.assign(16, "tag");
  EXPECT_EQ(RejectedField(), "tags");
  task_.options.cache.emplace().ttl = absl::Minutes(1);
  EXPECT_EQ(RejectedField(), "cache");
  task_.queue.clear();
  EXPECT_EQ(RejectedField(), "queue");
  for (const char* table : {"", "a\"b", "a`b", "a.b.c", ".a", "1a"}) {
    tx_.table = table;
    EXPECT_EQ(RejectedField(), "table") << table;
  }
  EXPECT_TRUE(inserts_.empty());
}

TEST_F(EnqueueInTest, DriverErrorIsReturned) {
  tx_.execute = [](const Insert&) { return absl::AbortedError("deadlock"); };
  EXPECT_EQ(EnqueueIn(tx_, task_).status(), absl::AbortedError("deadlock"));
}

}  // namespace
}  // namespace penstock::outbox
