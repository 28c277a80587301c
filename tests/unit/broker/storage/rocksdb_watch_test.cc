#include "broker/storage/disk/rocksdb_watch.h"

#include <memory>
#include <sstream>
#include <string>

#include "common/logging.h"
#include "gtest/gtest.h"
#include "spdlog/sinks/ostream_sink.h"

namespace penstock::broker {
namespace {

using Condition = rocksdb::WriteStallCondition;

class RocksDbWatchTest : public ::testing::Test {
 protected:
  RocksDbWatchTest() {
    auto sink = std::make_shared<spdlog::sinks::ostream_sink_st>(log_);
    sink->set_pattern("%v");
    LogFor("store").sinks().push_back(sink);
  }
  ~RocksDbWatchTest() override { LogFor("store").sinks().pop_back(); }

  // What the log says of it.
  std::string Tell(const std::string& family, Condition from, Condition to) {
    log_.str("");
    watch_.OnStallConditionsChanged({.cf_name = family, .condition = {.cur = to, .prev = from}});
    return log_.str();
  }

  std::ostringstream log_;
  RocksDbWatch watch_;
};

TEST_F(RocksDbWatchTest, AStallIsLoggedAsItBeginsGrowsAndEnds) {
  EXPECT_EQ(Tell("tasks", Condition::kNormal, Condition::kDelayed),
            "write stall changed family=tasks from=none to=delayed\n");
  EXPECT_EQ(Tell("tasks", Condition::kDelayed, Condition::kStopped),
            "write stall changed family=tasks from=delayed to=stopped\n");
  EXPECT_EQ(Tell("tasks", Condition::kStopped, Condition::kNormal),
            "write stall changed family=tasks from=stopped to=none\n");
}

TEST_F(RocksDbWatchTest, AStopThatIsToldAfterItsEndIsNotLoggedAsIfItLasted) {
  EXPECT_EQ(Tell("tasks", Condition::kStopped, Condition::kNormal), "");
  EXPECT_EQ(Tell("blocks", Condition::kNormal, Condition::kStopped),
            "write stall changed family=blocks from=none to=stopped\n");
  EXPECT_EQ(Tell("tasks", Condition::kNormal, Condition::kStopped), "transient write stall family=tasks was=stopped\n");
}

}  // namespace
}  // namespace penstock::broker
