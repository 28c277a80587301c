// Whatever a program does, it ends when it has to, and with it all that it started.

#include <grp.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/unit/worker/daemon/command_fixture.h"
#include "worker/daemon/process_tree.h"

namespace penstock {
namespace {

using ::testing::Contains;

class ProgramEndTest : public CommandTest {
 protected:
  // Runs a command until it says that it is ready, and cancels it.
  Outcome Cancel(const CommandOptions& options, CancelReason reason, std::string payload = "") {
    Submit(options, std::move(payload));
    recorder_->ready.get_future().wait();
    executor_->Cancel(TaskId(0, 1, 7), 99, reason);
    return recorder_->finished.get_future().get();
  }
};

TEST_F(ProgramEndTest, CancelEndsWhatIgnoresSigterm) {
  CommandOptions options = Shell("trap '' TERM; " + Grandchild("while :; do sleep 1; done") + " & wait");
  options.kill_grace = absl::Milliseconds(50);
  EXPECT_EQ(Cancel(options, CancelReason::kCancelled).kind(), Outcome::Kind::kCancelled);
  ExpectGrandchildHasEnded();
}

TEST_F(ProgramEndTest, TimeoutEndsWhatOutlivesItsShell) {
  // The shell ends at SIGTERM; its child ignores it and keeps the pipe of standard error open.
  CommandOptions options = Shell(Grandchild("exec sleep 1000") + " & wait");
  options.kill_grace = absl::Milliseconds(10);
  EXPECT_EQ(Cancel(options, CancelReason::kTimeout).kind(), Outcome::Kind::kCancelled);
  ExpectGrandchildHasEnded();
}

TEST_F(ProgramEndTest, WhatACommandLeavesRunningEndsWithIt) {
  Submit(Shell(Grandchild("exec sleep 1000") + " >/dev/null 2>&1 & while ! [ -e " + pid_file() +
               " ]; do sleep 0.01; done"));
  EXPECT_EQ(recorder_->finished.get_future().get().kind(), Outcome::Kind::kDone);
  ExpectGrandchildHasEnded();
}

TEST_F(ProgramEndTest, WhatDaemonisedEndsWithTheProgram) {
  // In a session of its own, and its parent has ended.
  Submit(Shell("(setsid " + Grandchild("exec sleep 1000") + " >/dev/null 2>&1 &) ; while ! [ -e " + pid_file() +
               " ]; do sleep 0.01; done; echo done"));
  EXPECT_EQ(recorder_->finished.get_future().get().result(), "done\n");
  ExpectGrandchildHasEnded();
}

TEST_F(ProgramEndTest, AnOpenOutputKeepsTheRunGoingUntilItIsStopped) {
  const Outcome outcome = Cancel(Shell("(while kill -0 $$ 2>/dev/null; do :; done; echo ready >&2; exec sleep 1000) &"),
                                 CancelReason::kCancelled);
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kCancelled);
  EXPECT_THAT(recorder_->log, Contains(::testing::HasSubstr("kept its output open")));
}

// The runtime waits for a second only; and another worker has the task when its lease is lost.
TEST_F(ProgramEndTest, HurryDoesNotWaitForTheKillGrace) {
  CommandOptions options = Shell("trap '' TERM; " + Grandchild("exec sleep 1000") + " & wait");
  options.kill_grace = absl::Minutes(10);
  EXPECT_EQ(Cancel(options, CancelReason::kShutdown).kind(), Outcome::Kind::kRelease);
  ExpectGrandchildHasEnded();
  recorder_ = std::make_shared<Recorder>();
  EXPECT_EQ(Cancel(options, CancelReason::kLeaseLost).kind(), Outcome::Kind::kCancelled);
  ExpectGrandchildHasEnded();
}

// It has its grace after a timeout; but then another worker has the task, or this one ends.
TEST_F(ProgramEndTest, LaterReasonsAreInAHurryToo) {
  CommandOptions options =
      Shell("trap 'echo told > $PENSTOCK_CHECKPOINT_FILE' TERM; echo ready >&2; while :; do sleep 0.05; done");
  options.kill_grace = absl::Minutes(10);
  for (const CancelReason reason : {CancelReason::kLeaseLost, CancelReason::kShutdown}) {
    recorder_ = std::make_shared<Recorder>();
    Submit(options);
    recorder_->ready.get_future().wait();
    executor_->Cancel(TaskId(0, 1, 7), 99, CancelReason::kTimeout);
    recorder_->saved.get_future().wait();
    executor_->Cancel(TaskId(0, 1, 7), 99, reason);
    EXPECT_EQ(recorder_->finished.get_future().get().kind(),
              reason == CancelReason::kShutdown ? Outcome::Kind::kRelease : Outcome::Kind::kCancelled);
  }
}

TEST_F(ProgramEndTest, WhatCleansUpHasTheKillGraceThoughItsShellHasEnded) {
  CommandOptions options = Shell(
      "setsid sh -c 'trap \"sleep 0.1; echo cleaned up >&2; exit\" TERM; echo ready >&2; while :; do sleep 0.01; done' "
      "& "
      "wait");
  options.kill_grace = absl::Minutes(10);
  EXPECT_EQ(Cancel(options, CancelReason::kCancelled).kind(), Outcome::Kind::kCancelled);
  EXPECT_THAT(recorder_->log, Contains("cleaned up")) << "told to end in its own session, too";
}

TEST_F(ProgramEndTest, FloodCanBeCancelled) {
  // Several writers: there is always something to read.
  for (const char* to : {">&2", ""}) {
    recorder_ = std::make_shared<Recorder>();
    const std::string flood = std::string("yes ") + to + " & ";
    CommandOptions options = Shell(absl::StrCat("trap '' TERM; echo ready >&2; ", flood, flood, flood, "wait"));
    options.kill_grace = absl::Milliseconds(10);
    options.result_max = uint64_t{1} << 40;
    EXPECT_EQ(Cancel(options, CancelReason::kCancelled).kind(), Outcome::Kind::kCancelled);
  }
}

TEST_F(ProgramEndTest, ClosedOutputsAndUnreadInputChangeNothing) {
  const std::string payload(900'000, 'x');
  EXPECT_EQ(
      Cancel(Shell("echo ready >&2; exec <&- >&- 2>&-; exec sleep 1000"), CancelReason::kCancelled, payload).kind(),
      Outcome::Kind::kCancelled);
  recorder_ = std::make_shared<Recorder>();
  EXPECT_EQ(Cancel(Shell("echo ready >&2; exec sleep 1000"), CancelReason::kCancelled, payload).kind(),
            Outcome::Kind::kCancelled);
  recorder_ = std::make_shared<Recorder>();
  EXPECT_EQ(Run(Shell("exec <&- 2>&-; echo done"), payload).result(), "done\n");
}

TEST_F(ProgramEndTest, AKilledLauncherIsReplacedAndNoZombie) {
  pid_t launcher = 0;
  for (const ProcessBelow& process : ProcessesBelow()) {
    if (process.parent == getpid()) launcher = process.pid;
  }
  ASSERT_GT(launcher, 0);
  kill(launcher, SIGKILL);
  siginfo_t ended;
  ASSERT_EQ(waitid(P_PID, static_cast<id_t>(launcher), &ended, WEXITED | WNOWAIT), 0);
  EXPECT_EQ(Run(Shell("echo done")).result(), "done\n");
  EXPECT_EQ(waitpid(launcher, nullptr, WNOHANG), -1) << "it was taken in";
}

// What ProcessesBelow finds of a child that /proc hides, as for ProtectProc=invisible: of one that is not dumpable,
// such as ssh-agent. 0: the child; 1: not; 2: this user may not mount such a /proc. In a process of its own.
int LookForHiddenChild() {
  if (unshare(CLONE_NEWNS) != 0 || mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
      mount("proc", "/proc", "proc", 0, "hidepid=invisible") != 0 || setresgid(65534, 65534, 65534) != 0 ||
      setgroups(0, nullptr) != 0 || setresuid(65534, 65534, 65534) != 0) {
    return 2;
  }
  prctl(PR_SET_DUMPABLE, 0);
  const pid_t child = fork();
  if (child == 0) {
    pause();
    _exit(0);
  }
  const std::vector<ProcessBelow> found = ProcessesBelow();
  const bool hidden = access(fmt::format("/proc/{}/stat", child).c_str(), F_OK) != 0;
  kill(child, SIGKILL);
  if (!hidden) return 3;
  return found.size() == 1 && found[0].pid == child && found[0].group == getpgrp() ? 0 : 1;
}

TEST(ProcessesBelowTest, ChildrenThatProcHidesAreFound) {
  const pid_t looker = fork();
  if (looker == 0) _exit(LookForHiddenChild());
  int status = 0;
  ASSERT_EQ(waitpid(looker, &status, 0), looker);
  ASSERT_TRUE(WIFEXITED(status));
  if (WEXITSTATUS(status) == 2) GTEST_SKIP() << "this user may not mount /proc";
  EXPECT_EQ(WEXITSTATUS(status), 0);
}

TEST_F(CommandTest, ShutdownKeepsTheCheckpointOfAProgramThatExitsWithZero) {
  Submit(
      Shell("trap 'printf 7 > $PENSTOCK_CHECKPOINT_FILE; exit 0' TERM; echo ready >&2; while :; do sleep 0.01; done"));
  recorder_->ready.get_future().wait();
  executor_->Cancel(TaskId(0, 1, 7), 99, CancelReason::kShutdown);
  EXPECT_TRUE(recorder_->finished.get_future().get().interrupted());
  EXPECT_EQ(recorder_->checkpoints, std::vector<std::string>{"7"});
}

}  // namespace
}  // namespace penstock
