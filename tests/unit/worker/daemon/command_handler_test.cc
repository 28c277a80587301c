#include "worker/daemon/command_handler.h"

#include <unistd.h>

#include "common/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "penstock/v1/task.pb.h"
#include "tests/unit/worker/daemon/command_fixture.h"
#include "worker/follow_ups.h"

namespace penstock {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::StartsWith;

TEST_F(CommandTest, PayloadInResultOut) {
  Outcome outcome =
      Run(Shell("cat; printf ' %s %s %s' $PENSTOCK_TYPE $PENSTOCK_ATTEMPT $PENSTOCK_FENCING_TOKEN"), "hello");
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kDone);
  EXPECT_EQ(outcome.result(), "hello t 2 99");
}

TEST_F(CommandTest, CheckpointIsReadAndWhatIsWrittenBackIsSaved) {
  Submit(Shell("printf '%s %s %s' \"$(cat \"$PENSTOCK_CHECKPOINT_FILE\")\" $PENSTOCK_KEY $PENSTOCK_GROUP >&2;"
               "echo page 8 > $PENSTOCK_CHECKPOINT_FILE; exit 1"),
         "", "page 7");
  EXPECT_EQ(recorder_->finished.get_future().get().kind(), Outcome::Kind::kRetry);
  EXPECT_THAT(recorder_->log, ElementsAre("page 7 customer-1 acme"));
  EXPECT_THAT(recorder_->checkpoints, ElementsAre("page 8\n"));
}

TEST_F(CommandTest, CheckpointIsSavedWhileTheCommandRuns) {
  Submit(
      Shell("echo 8 > $PENSTOCK_CHECKPOINT_FILE.new; mv $PENSTOCK_CHECKPOINT_FILE.new $PENSTOCK_CHECKPOINT_FILE;"
            "echo ready >&2; exec sleep 100"));
  EXPECT_EQ(recorder_->saved.get_future().get(), "8\n");
  executor_->Cancel(TaskId(0, 1, 7), 99, CancelReason::kShutdown);
  EXPECT_EQ(recorder_->finished.get_future().get().kind(), Outcome::Kind::kRelease);
  EXPECT_THAT(recorder_->checkpoints, ElementsAre("8\n")) << "once";
}

TEST_F(CommandTest, UntouchedEmptyAndTooLargeCheckpointsAreNotSaved) {
  Submit(Shell("exit 1"), "", "page 7");
  recorder_->finished.get_future().get();
  EXPECT_THAT(recorder_->checkpoints, ElementsAre());
  recorder_ = std::make_shared<Recorder>();
  Submit(Shell(": > $PENSTOCK_CHECKPOINT_FILE; exit 1"), "", "page 7");
  recorder_->finished.get_future().get();
  EXPECT_THAT(recorder_->checkpoints, ElementsAre());
  recorder_ = std::make_shared<Recorder>();
  Submit(Shell("head -c 100000 /dev/zero > $PENSTOCK_CHECKPOINT_FILE; exit 1"));
  const Outcome oversized = recorder_->finished.get_future().get();
  EXPECT_THAT(recorder_->checkpoints, ElementsAre());
  EXPECT_EQ(oversized.kind(), Outcome::Kind::kReject);
  EXPECT_THAT(oversized.error().message, HasSubstr("must be at most 65536 bytes"));
}

TEST_F(CommandTest, TasksAreEnqueuedWithTheCompletion) {
  const Outcome outcome = Run(Shell(
      "echo '{\"queue\": \"mail\", \"type\": \"mail.send\", \"text\": \"hello\", \"delay\": \"30s\"}' >> "
      "$PENSTOCK_ENQUEUE_FILE; echo >> $PENSTOCK_ENQUEUE_FILE;"
      "printf '{\"queue\":\"mail\",\"type\":\"mail.log\",\"json\":{\"to\":\"ann\"},\"unique_key\":{\"key\":\"a\"}}' >> "
      "$PENSTOCK_ENQUEUE_FILE; echo result"));
  ASSERT_EQ(outcome.kind(), Outcome::Kind::kDone);
  ASSERT_NE(outcome.follow_ups(), nullptr);
  ASSERT_EQ(outcome.follow_ups()->tasks.size(), 2u);
  const v1::TaskSpec& first = outcome.follow_ups()->tasks[0];
  EXPECT_EQ(first.queue() + " " + first.type() + " " + first.payload(), "mail mail.send hello");
  EXPECT_EQ(first.delay().seconds(), 30);
  const v1::TaskSpec& second = outcome.follow_ups()->tasks[1];
  EXPECT_EQ(second.payload() + " " + second.content_type(), "{\"to\":\"ann\"} application/json");
  EXPECT_EQ(second.unique_key().key(), "a");
  EXPECT_EQ(outcome.result(), "result\n");
}

TEST_F(CommandTest, JsonPayloadsGoOutAsTheyWereWritten) {
  const std::pair<std::string, std::string> cases[] = {
      {R"({"queue":"q","type":"t","json":{"z":12345678901234567890123, "a":1.10,"e":1E5}})",
       R"({"z":12345678901234567890123, "a":1.10,"e":1E5})"},
      {R"({"json" : [ "\u00e4\/" , {"json":"}"} ] ,"queue":"q","type":"t"})", R"([ "\u00e4\/" , {"json":"}"} ])"},
      {R"({"queue":"q","type":"t","json":-0.0})", "-0.0"},
      {R"({"queue":"q","type":"t","j\u0073on":"a\"b"})", R"("a\"b")"},
  };
  const std::string file = folder_ / "tasks";
  std::ofstream lines(file);
  for (const auto& [line, payload] : cases) lines << line << "\r\n";
  lines << "{\n  \"queue\": \"q\",\n  \"type\": \"t\",\n  \"json\": {\n    \"a\": 1\n  }\n}\n";  // as jq writes
  lines.close();
  const Outcome outcome = Run(Shell("cat " + file + " >> $PENSTOCK_ENQUEUE_FILE"));
  ASSERT_EQ(outcome.kind(), Outcome::Kind::kDone) << outcome.error().message;
  ASSERT_EQ(outcome.follow_ups()->tasks.size(), 5u);
  for (size_t i = 0; i < 4; ++i) EXPECT_EQ(outcome.follow_ups()->tasks[i].payload(), cases[i].second);
  EXPECT_EQ(outcome.follow_ups()->tasks[4].payload(), "{\n    \"a\": 1\n  }");
}

// As files have them that were written on Windows, and then one was added to the other.
TEST_F(CommandTest, ByteOrderMarksBetweenTasksAreBlanks) {
  const Outcome outcome = Run(Shell(
      "for text in one two; do printf '\\357\\273\\277{\"queue\":\"q\",\"type\":\"t\",\"text\":\"%s\"}\\n' $text; "
      "done >> $PENSTOCK_ENQUEUE_FILE"));
  ASSERT_EQ(outcome.kind(), Outcome::Kind::kDone) << outcome.error().message;
  ASSERT_EQ(outcome.follow_ups()->tasks.size(), 2u);
  EXPECT_EQ(outcome.follow_ups()->tasks[0].payload(), "one");
  EXPECT_EQ(outcome.follow_ups()->tasks[1].payload(), "two");
}

TEST_F(CommandTest, TasksOfAFailedCommandAreNothing) {
  const Outcome outcome = Run(Shell("echo nonsense > $PENSTOCK_ENQUEUE_FILE; exit 3"));
  EXPECT_EQ(outcome.error().type, "exit 3");
  EXPECT_EQ(outcome.follow_ups(), nullptr);
}

TEST_F(CommandTest, InvalidFollowUpRejectsTheTaskAndNamesItsLine) {
  const std::string good = R"(echo '{"queue":"q","type":"t"}' >> $PENSTOCK_ENQUEUE_FILE;)";
  const std::pair<std::string, std::string> cases[] = {
      {"nonsense", "line 2: invalid JSON"},
      {R"({"queue":"q","type":"a b"})", "line 2: type: may contain"},
      {R"({"type":"t"})", "line 2: queue: "},
      {R"({"queue":"q","type":"t","priorty":3})", "priorty"},
      {R"({"queue":"q","type":"t","text":"a","json":1})", "line 2: set only one of"},
      {R"({"queue":"q","type":"t","text":1})", "line 2: text: must be a string"},
      {R"({"queue":"q","type":"t","payload":"order-42"})", "line 2: payload: is Base64 for binary data"},
  };
  for (const auto& [line, problem] : cases) {
    recorder_ = std::make_shared<Recorder>();
    const Outcome outcome = Run(Shell(std::string(good).append("echo '").append(line) + "' >> $PENSTOCK_ENQUEUE_FILE"));
    EXPECT_EQ(outcome.kind(), Outcome::Kind::kReject);
    EXPECT_EQ(outcome.error().type, "enqueue");
    EXPECT_THAT(outcome.error().message, HasSubstr(problem));
    EXPECT_EQ(outcome.follow_ups(), nullptr);
  }
}

TEST_F(CommandTest, CommandSaysWhenItIsRunAgainAndWhatCools) {
  const auto run = [&](const std::string& script) {
    recorder_ = std::make_shared<Recorder>();
    return Run(Shell(script));
  };
  Outcome outcome = run("echo busy >&2; echo 'penstock-retry-after: 30s key' >&2; exit 1");
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(outcome.delay(), absl::Seconds(30));
  EXPECT_EQ(outcome.cool(), CoolScope::kKey);
  EXPECT_EQ(outcome.error().message, "busy") << "what is for the daemon is no message";
  EXPECT_THAT(recorder_->log, ElementsAre("busy"));
  outcome = run("echo 'penstock-snooze: 5m' >&2; exit 75");
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kSnooze);
  EXPECT_EQ(outcome.delay(), absl::Minutes(5));
  EXPECT_EQ(outcome.cool(), CoolScope::kTask);
  EXPECT_EQ(run("echo 'penstock-snooze: 5m' >&2").kind(), Outcome::Kind::kDone);
  EXPECT_EQ(run("echo 'penstock-snooze: 5m' >&2; exit 65").kind(), Outcome::Kind::kReject);
  EXPECT_EQ(run("echo 'penstock-snooze: 5m' >&2; kill -SEGV $$").kind(), Outcome::Kind::kRetry) << "a crash";
  outcome = run("echo 'penstock-retry-after: soon' >&2; echo 'penstock-retry-after: 1s world' >&2; exit 1");
  EXPECT_LT(outcome.delay(), absl::ZeroDuration()) << "none";
  EXPECT_THAT(recorder_->log,
              ElementsAre("penstock-retry-after: soon", HasSubstr("ignored"), "penstock-retry-after: 1s world",
                          HasSubstr("invalid scope 'world'; expected queue, type, group or key")));
}

TEST_F(CommandTest, NothingIsLeftInTheTemporaryFolder) {
  const Outcome outcome = Run(Shell("printf %s $PENSTOCK_CHECKPOINT_FILE; touch $PENSTOCK_CHECKPOINT_FILE.new"));
  EXPECT_THAT(outcome.result(), StartsWith("/"));
  EXPECT_NE(access(outcome.result().c_str(), F_OK), 0);
  EXPECT_NE(access(outcome.result().substr(0, outcome.result().rfind('/')).c_str(), F_OK), 0);
}

TEST_F(CommandTest, LargePayloadAndResultDoNotBlockEachOther) {
  const std::string payload(900'000, 'x');
  EXPECT_EQ(Run(Shell("cat"), payload).result(), payload);
}

TEST_F(CommandTest, PayloadInAFile) {
  CommandOptions options = Shell("cat \"$PENSTOCK_PAYLOAD_FILE\"");
  options.payload_in_file = true;
  EXPECT_EQ(Run(options, "from a file").result(), "from a file");
}

TEST_F(CommandTest, StandardErrorIsLogAndProgress) {
  Run(Shell("echo one >&2; echo 'penstock-progress: 40 almost' >&2; printf two >&2"));
  EXPECT_THAT(recorder_->log, ElementsAre("one", "two"));
  ASSERT_EQ(recorder_->progress.size(), 1u);
  EXPECT_EQ(recorder_->progress[0].first, 40);
  EXPECT_EQ(recorder_->progress[0].second, "almost");
}

TEST_F(CommandTest, ExitCodeDecides) {
  Outcome failed = Run(Shell("echo 'no disk' >&2; exit 3"));
  EXPECT_EQ(failed.kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(failed.error().type, "exit 3");
  EXPECT_EQ(failed.error().message, "no disk");
  EXPECT_EQ(failed.error().detail, "") << "there is no more to say";
}

TEST_F(CommandTest, DetailIsWhatCameBeforeTheMessage) {
  const Outcome failed = Run(
      Shell("echo one >&2; echo 'penstock-progress: 40 half' >&2; echo two >&2; echo 'penstock-retry-after: 1s' >&2;"
            "printf 'no disk' >&2; exit 3"));
  EXPECT_EQ(failed.error().message, "no disk");
  EXPECT_EQ(failed.error().detail, "one\ntwo\n") << "neither the message again, nor what is for the daemon";
  recorder_ = std::make_shared<Recorder>();
  const Outcome long_story = Run(Shell("seq 10000 >&2; exit 3"));
  EXPECT_EQ(long_story.error().message, "10000");
  EXPECT_EQ(long_story.error().detail.size(), 4u << 10);
  EXPECT_THAT(long_story.error().detail, EndsWith("\n9998\n9999\n"));
}

TEST_F(CommandTest, RejectExitCodeRejects) { EXPECT_EQ(Run(Shell("exit 65")).kind(), Outcome::Kind::kReject); }

TEST_F(CommandTest, CrashIsAFailedAttempt) {
  Outcome outcome = Run(Shell("kill -SEGV $$"));
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(outcome.error().type, "signal SEGV");
}

TEST_F(CommandTest, MissingProgramSaysSo) {
  CommandOptions options;
  options.command = {"/no/such/program"};
  Outcome outcome = Run(options);
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(outcome.error().message, "cannot run /no/such/program: No such file or directory");
}

TEST_F(CommandTest, CpuTimeThatIsUsedUpIsNamed) {
  CommandOptions options = Shell("echo begun >&2; while :; do :; done");
  options.cpu_seconds_max = 1;
  const Outcome outcome = Run(options);
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(outcome.error().type, "signal XCPU");
  EXPECT_EQ(outcome.error().message, "/bin/sh exceeded its CPU time limit of 1 s (cpu_seconds_max)");
  EXPECT_EQ(outcome.error().detail, "begun\n");
}

TEST_F(CommandTest, DeadlineIsToldInUnixSeconds) {
  EXPECT_EQ(Run(Shell("printf %s ${PENSTOCK_DEADLINE-none}")).result(), "none");
  recorder_ = std::make_shared<Recorder>();
  run_timeout_ = absl::Hours(1);
  const int64_t before = absl::ToUnixSeconds(WallNow() + run_timeout_);
  const int64_t deadline = std::stoll(Run(Shell("printf %s $PENSTOCK_DEADLINE")).result());
  EXPECT_GE(deadline, before);
  EXPECT_LE(deadline, absl::ToUnixSeconds(WallNow() + run_timeout_));
}

TEST_F(CommandTest, MissingDirectoryIsNamed) {
  CommandOptions options = Shell("true");
  options.directory = "/nonexistent/folder";
  const Outcome outcome = Run(options);
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kRetry);
  EXPECT_THAT(outcome.error().message, StartsWith("cannot change to the directory /nonexistent/folder: No such file"));
}

TEST_F(CommandTest, MemoryAndCpuTimeAreLimited) {
  CommandOptions options = Shell("ulimit -v; ulimit -t");
  options.memory_max = 1 << 30;
  options.cpu_seconds_max = 7;
  EXPECT_EQ(Run(options).result(), "1048576\n7\n");
}

TEST_F(CommandTest, CrashesLeaveNoCoreDumps) { EXPECT_EQ(Run(Shell("ulimit -H -c")).result(), "0\n"); }

TEST_F(CommandTest, TooLargeResultIsRejected) {
  CommandOptions options = Shell("head -c 5000 /dev/zero");
  options.result_max = 1'000;
  Outcome outcome = Run(options);
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kReject);
  EXPECT_THAT(outcome.error().message, StartsWith("the result exceeds 1000 bytes"));
  EXPECT_THAT(outcome.error().message, HasSubstr("PENSTOCK_OUTPUT_DIR"));
}

TEST_F(CommandTest, AProgramWithTooMuchOutputRunsToItsEnd) {
  const Outcome outcome = Run(Shell("seq 1000000; echo 'ERROR: no disk'; exit 3"));
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(outcome.error().message, "/bin/sh failed with exit 3: ERROR: no disk");
  EXPECT_THAT(outcome.error().detail, EndsWith("\n1000000\nERROR: no disk\n"));
}

TEST_F(CommandTest, OpenFilesAreLimitedAndNoneAreInherited) {
  CommandOptions options = Shell("ulimit -n; ls /proc/self/fd | wc -l");
  options.open_files_max = 64;
  EXPECT_EQ(Run(options).result(), "64\n4\n");  // 0, 1, 2 and ls's own
}

}  // namespace
}  // namespace penstock
