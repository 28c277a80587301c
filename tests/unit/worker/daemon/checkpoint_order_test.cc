// Which checkpoints of a program are saved, and with which follow-up tasks.

#include <sys/stat.h>

#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/unit/worker/daemon/command_fixture.h"
#include "worker/daemon/write_order.h"
#include "worker/follow_ups.h"

namespace penstock {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class CheckpointOrderTest : public CommandTest {
 protected:
  class OrderRecorder : public Recorder {
   public:
    explicit OrderRecorder(std::string folder) : folder_(std::move(folder)) {}

    absl::Status OnCheckpoint(TaskId task, uint64_t token, std::string checkpoint,
                              const FollowUpPrefix& prefix) override {
      follow_ups.push_back(prefix.count);
      std::ofstream(folder_ + "/saved").close();
      return Recorder::OnCheckpoint(task, token, std::move(checkpoint), prefix);
    }
    void OnLog(TaskId task, uint64_t token, std::string line) override {
      if (line == "hold") {
        std::ofstream(folder_ + "/held").close();
        std::ifstream(folder_ + "/released").close();
      }
      Recorder::OnLog(task, token, std::move(line));
    }

    std::vector<size_t> follow_ups;  // of each checkpoint

   private:
    const std::string folder_;
  };

  // The worker observes nothing between `hold` and `release`. The file `saved` exists after the first checkpoint.
  void RunScript(const std::string& script) {
    const testing::TempFolder folder;
    for (const char* name : {"held", "released"}) ASSERT_EQ(mkfifo((folder / name).c_str(), 0600), 0);
    recorder_ = order_ = std::make_shared<OrderRecorder>(folder / ".");
    CommandOptions options = Shell(R"(
        append() { echo '{"queue":"q","type":"t"}' >> $PENSTOCK_ENQUEUE_FILE; }
        hold() { echo hold >&2; cat held; }
        release() { : > released; }
        )" + script);
    options.directory = folder / ".";
    Run(std::move(options));
  }

  std::shared_ptr<OrderRecorder> order_;
};

TEST_F(CheckpointOrderTest, LaterLineWithTheSameEndingAddsNoFollowUpToACheckpoint) {
  RunScript("hold; append; echo penstock-checkpoint: 3 >&2; append; echo HTTP 503 >&2; release; exit 1");
  EXPECT_THAT(order_->checkpoints, IsEmpty());
}

TEST_F(CheckpointOrderTest, LastLineIsSavedWithAllFollowUps) {
  RunScript("hold; append; echo penstock-checkpoint: 1 >&2; append; echo penstock-checkpoint: 21 >&2; release; exit 1");
  EXPECT_EQ(order_->checkpoints, std::vector<std::string>{"21"});
  EXPECT_EQ(order_->follow_ups, std::vector<size_t>{2});
}

TEST_F(CheckpointOrderTest, SteadilyRewrittenFileIsSavedWithItsFollowUps) {
  for (const std::string save : {"printf $page > $PENSTOCK_CHECKPOINT_FILE",
                                 "printf $page > $PENSTOCK_CHECKPOINT_FILE.new; mv $PENSTOCK_CHECKPOINT_FILE.new "
                                 "$PENSTOCK_CHECKPOINT_FILE"}) {
    RunScript("for page in $(seq 100); do append; sleep 0.2; " + save + "; [ ! -e saved ] || break; done");
    ASSERT_FALSE(order_->checkpoints.empty()) << save;
    EXPECT_EQ(order_->checkpoints[0], std::to_string(order_->follow_ups[0])) << save;
  }
}

TEST(WriteOrderTest, ReopenedCheckpointFileMayHaveAnUnreportedWrite) {
  RunFiles files;
  ASSERT_EQ(files.Make("", "{}"), absl::OkStatus());
  WriteOrder order(files);
  std::ofstream(files.checkpoint_path()) << "1\n";
  order.Update();
  EXPECT_FALSE(order.WasCheckpointFileWritten());

  const std::ofstream appender(files.checkpoint_path(), std::ios::app);
  EXPECT_TRUE(order.WasCheckpointFileWritten());
}

TEST_F(CheckpointOrderTest, SkippedCheckpointsAreLoggedOnce) {
  for (const std::string save : {"echo 1 > $PENSTOCK_CHECKPOINT_FILE", "echo penstock-checkpoint: 1 >&2"}) {
    RunScript("hold; for page in 1 2; do append; " + save + "; done; append; release; exit 1");
    EXPECT_THAT(order_->checkpoints, IsEmpty()) << save;
    EXPECT_THAT(order_->log, Contains(HasSubstr("a checkpoint was skipped")).Times(1)) << save;
  }
}

}  // namespace
}  // namespace penstock
