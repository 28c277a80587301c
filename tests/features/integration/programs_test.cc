// Programs that penstock-worker runs: they harm nobody, and none outlives its run or its worker.

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/features/integration/daemons_fixture.h"
#include "tests/support/plugin_paths.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;
using testing::Process;

class ProgramsTest : public DaemonsTest {
 protected:
  // A handler that starts two processes, one in a session of its own, and ignores SIGTERM as they do.
  std::string Deaf(const std::string& more = "") const {
    return fmt::format(
        "  - type: deaf\n    command: [/bin/sh, -c, \"trap '' TERM; sleep 1000 & one=$!; setsid sleep 1000 & echo $$ "
        "$one $! > {0}.new; mv {0}.new {0}; wait\"]\n{1}",
        pids(), more);
  }
  std::string pids() const { return folder_.path() + "/pids"; }
};

TEST_F(ProgramsTest, CommandThatCrashesHarmsNoOtherTask) {
  StartBroker();
  auto client = Connect();
  const std::string held = MakePipe("held");
  auto worker = StartWorker(
      "  - type: crash\n    command: [/bin/sh, -c, \"kill -SEGV $$\"]\n"
      "  - type: hold\n    command: [/bin/sh, -c, \"cat " +
      held + "; echo $PENSTOCK_ATTEMPT\"]\n");
  const TaskId hold = client->Enqueue("q", "hold", "").value();
  while (client->GetTask(hold)->state != TaskState::kRunning) std::this_thread::yield();
  const TaskInfo crash =
      client->WaitTask(client->Enqueue("q", "crash", "", {.max_attempts = 1}).value(), kLong).value();
  EXPECT_EQ(crash.state, TaskState::kDead);
  ASSERT_EQ(crash.attempts.size(), 1u);
  EXPECT_EQ(crash.attempts[0].outcome, "failed");
  EXPECT_EQ(crash.attempts[0].error_type, "signal SEGV");
  LetGo(held);
  EXPECT_EQ(client->Wait<std::string>(hold, kLong).value(), "1\n");
}

TEST_F(ProgramsTest, CommandThatDoesNotReadItsPayloadHarmsNobody) {
  StartBroker();
  auto client = Connect();
  auto worker = StartWorker(
      "  - type: deaf\n    command: [/bin/sh, -c, \"exit 0\"]\n"
      "  - type: count\n    command: [/bin/sh, -c, \"wc -c\"]\n");
  // More than a pipe holds: the rest is written when nobody can read it any more.
  const std::string payload(512 << 10, 'x');
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(client->Wait<std::string>(client->Enqueue("q", "deaf", payload).value(), kLong).ok());
  }
  EXPECT_EQ(client->Wait<std::string>(client->Enqueue("q", "count", payload).value(), kLong).value(), "524288\n");
}

TEST_F(ProgramsTest, NothingThatAKilledWorkerStartedGoesOnAndItsFilesAreRemoved) {
  StartBroker();
  auto client = Connect();
  std::filesystem::create_directory(folder_ / "tmp");
  const std::vector<std::string> environment = {"/usr/bin/env", "TMPDIR=" + folder_ / "tmp"};
  auto worker = StartWorker(Deaf(), "", environment);
  ASSERT_TRUE(client->Enqueue("q", "deaf", "secret").ok());
  const std::vector<pid_t> started = ReadPids(pids());
  ASSERT_EQ(started.size(), 3u);
  worker->Signal(SIGKILL);
  worker->Wait();
  for (const pid_t pid : started) WaitForEnd(pid);
  EXPECT_FALSE(std::filesystem::is_empty(folder_ / "tmp")) << "nobody was left to remove it";
  auto second = StartWorker("  - type: other\n    command: [cat]\n", "", environment);
  EXPECT_TRUE(std::filesystem::is_empty(folder_ / "tmp"));
}

TEST_F(ProgramsTest, TermHandsBackACommandThatIgnoresItAndLeavesNothingRunning) {
  StartBroker();
  auto client = Connect();
  auto worker = StartWorker(Deaf(), "drain_grace: 0s\n");
  const TaskId id = client->Enqueue("q", "deaf", "", {.max_attempts = 2}).value();
  const std::vector<pid_t> started = ReadPids(pids());
  worker->Signal(SIGTERM);
  EXPECT_EQ(worker->Wait(), 0) << worker->output();
  EXPECT_EQ(client->GetTask(id)->state, TaskState::kAvailable);
  for (const pid_t pid : started) EXPECT_FALSE(Runs(pid)) << "it was handed back while process " << pid << " ran";
  auto second = StartWorker("  - type: deaf\n    command: [/bin/sh, -c, \"echo $PENSTOCK_ATTEMPT\"]\n");
  EXPECT_EQ(client->Wait<std::string>(id, kLong).value(), "1\n") << "the shutdown used no attempt";
}

TEST_F(ProgramsTest, AttemptIsOverWhenItsProgramIsAndNoneOutlivesItsWorker) {
  StartBroker();
  auto client = Connect();
  auto worker = StartWorker(Deaf("    kill_grace: 10m\n"), "drain_grace: 0s\n");
  const TaskId id = client->Enqueue("q", "deaf", "", {.max_attempts = 1, .run_timeout = absl::Seconds(1)}).value();
  ASSERT_FALSE(worker->WaitForLine("attempt timed out").empty()) << worker->output();
  const std::vector<pid_t> started = ReadPids(pids());
  EXPECT_EQ(client->GetTask(id)->state, TaskState::kRunning) << "another attempt would run beside this one";
  EXPECT_TRUE(Runs(started.at(0))) << "it has its kill_grace";
  worker->Signal(SIGTERM);
  EXPECT_EQ(worker->Wait(), 0) << worker->output();
  const TaskInfo task = client->WaitTask(id, kLong).value();
  EXPECT_EQ(task.state, TaskState::kDead);
  EXPECT_EQ(task.attempts.at(0).error_type, "timeout");
  for (const pid_t pid : started) WaitForEnd(pid);
}

// As in a container: the worker is process 1, and the kernel gives it every orphan.
TEST_F(ProgramsTest, FirstProcessLeavesNoZombiesAndPassesSignalsOn) {
  const std::vector<std::string> container = {"unshare", "--pid", "--fork", "--mount-proc", "--kill-child"};
  std::vector<std::string> probe = container;
  probe.push_back("true");
  if (Process(probe).Wait() != 0) GTEST_SKIP() << "this user may not make a PID namespace";
  StartBroker();
  auto client = Connect();
  auto worker = StartWorker(
      "  - plugin: " + CrashingPluginPath() +
          "\n"
          "  - type: litter\n    command: [/bin/sh, -c, \"(setsid sleep 0 &); (sleep 0 &); (sleep 1000 >&- 2>&- &)\"]\n"
          "  - type: zombies\n    command: [/bin/sh, -c, \"cat /proc/[0-9]*/stat | grep -c ') Z '; true\"]\n",
      "", container);
  const auto run = [&](const std::string& type) {
    return client->Wait<std::string>(client->Enqueue("q", type, "").value(), kLong).value();
  };
  for (int i = 0; i < 5; ++i) run("litter");
  EXPECT_EQ(run("zombies"), "0\n");
  EXPECT_EQ(run("thread"), "lives") << "the worker forked after it had loaded its plug-ins";
  // An orphan that no program left, as `docker exec` may: process 1 takes it in.
  pid_t first = 0;
  ASSERT_TRUE(std::ifstream(fmt::format("/proc/{0}/task/{0}/children", worker->pid())) >> first);
  EXPECT_EQ(
      Process({"nsenter", "--target", std::to_string(first), "--pid", "--mount", "sh", "-c", "(sleep 0 &)"}).Wait(), 0);
  const absl::Duration limit = ElapsedNow() + absl::Seconds(30);
  std::string zombies;
  while ((zombies = run("zombies")) != "0\n" && ElapsedNow() < limit) {
  }
  EXPECT_EQ(zombies, "0\n");
  kill(first, SIGTERM);
  EXPECT_EQ(worker->Wait(), 0) << worker->output();
  EXPECT_THAT(worker->output(), HasSubstr("signal 15; draining"));
}

}  // namespace
}  // namespace penstock
