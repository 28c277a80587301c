// Real daemons in processes of their own: what happens when they are killed.

#include <atomic>
#include <set>
#include <sstream>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/features/integration/daemons_fixture.h"
#include "tests/support/plugin_paths.h"
#include "worker/worker.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;
using testing::Process;

TEST_F(DaemonsTest, NothingAcknowledgedIsLostWhenTheBrokerIsKilledAgainAndAgain) {
  StartBroker();
  auto client = Connect();
  std::atomic<bool> stop = false;
  std::vector<TaskId> ids;
  std::thread producer([&] {
    while (!stop) {
      auto id = client->Enqueue("q", "echo", std::to_string(ids.size()), {.timeout = kLong});
      ASSERT_TRUE(id.ok()) << id.status();
      ids.push_back(*id);
    }
  });
  WorkerOptions options;
  options.broker = address();
  options.queues = {"q"};
  Worker worker(options);
  std::atomic<int> runs = 0;
  worker.RegisterRaw("echo", [&](TaskContext&, std::string_view payload) {
    ++runs;
    return Outcome::Done(std::string(payload));
  });
  ASSERT_TRUE(worker.Start().ok());
  for (int i = 0; i < 4 && !HasFatalFailure(); ++i) {
    // Killed while tasks wait, run and finish.
    const int before = runs;
    while (runs < before + 50) std::this_thread::yield();
    KillBroker();
    StartBroker();
  }
  stop = true;
  producer.join();
  ASSERT_FALSE(ids.empty());
  EXPECT_EQ(std::set<TaskId>(ids.begin(), ids.end()).size(), ids.size());
  for (size_t i = 0; i < ids.size(); ++i) {
    auto result = client->Wait<std::string>(ids[i], kLong);
    ASSERT_TRUE(result.ok()) << "task " << i << ": " << result.status();
    ASSERT_EQ(*result, std::to_string(i));
  }
  worker.Stop();
  // A worker that outlives the broker keeps its tasks: nothing ran twice.
  EXPECT_EQ(runs, static_cast<int>(ids.size()));
}

TEST_F(DaemonsTest, BrokerChoosesHowMuchGrpcReadsAtOnce) {
  Process broker({"/usr/bin/env", "GRPC_VERBOSITY=debug", kBin + "penstock-broker", "--data-dir", data(),
                  "--grpc.address", "127.0.0.1:0", "--http.address", "", "--log.level", "debug"});
  // Set too late, or unknown to another gRPC, it would change nothing but the memory of each connection.
  EXPECT_THAT(broker.WaitForLine("EXPERIMENT tcp_read_chunks"), HasSubstr(" OFF ")) << broker.output();
}

TEST_F(DaemonsTest, TasksThatRunWhileTheBrokerIsKilledAreReclaimedAndFinishOnce) {
  StartBroker();
  auto client = Connect();
  WorkerOptions options;
  options.broker = address();
  options.queues = {"q"};
  options.concurrency = 3;
  Worker worker(options);
  std::atomic<int> runs = 0;
  std::atomic<bool> open = false;
  worker.RegisterRaw("gate", [&](TaskContext& context, std::string_view) {
    ++runs;
    open.wait(false);
    return Outcome::Done(std::to_string(context.attempt()));
  });
  ASSERT_TRUE(worker.Start().ok());
  // Three run, three wait with the worker, the others with the broker.
  std::vector<TaskId> ids;
  for (int i = 0; i < 10; ++i) ids.push_back(client->Enqueue("q", "gate", "").value());
  while (runs < 3) std::this_thread::yield();
  for (int i = 0; i < 2; ++i) {
    // Killed once the broker knows that they run.
    for (int running = 0; running < 3;) {
      running = 0;
      for (const TaskId id : ids) {
        const TaskInfo task = client->GetTask(id).value();
        running += task.state == TaskState::kRunning && !task.attempts.empty() ? 1 : 0;
      }
    }
    KillBroker();
    StartBroker();
  }
  open = true;
  open.notify_all();
  for (const TaskId id : ids) {
    auto result = client->Wait<std::string>(id, kLong);
    ASSERT_TRUE(result.ok()) << result.status();
    EXPECT_EQ(*result, "1");
    EXPECT_EQ(client->GetTask(id)->attempts.size(), 1u);
  }
  worker.Stop();
  EXPECT_EQ(runs, 10);
}

TEST_F(DaemonsTest, TasksOfAKilledWorkerRunElsewhereAfterTheGrace) {
  StartBroker({"--sessions.grace", "1s"});
  auto client = Connect();
  const std::string mark = folder_.path() + "/first";
  // The first run never ends; the second does.
  const std::string handler = "  - type: slow\n    command: [/bin/sh, -c, \"if mkdir " + mark +
                              " 2>/dev/null; then echo started >&2; exec sleep 1000; fi; echo $PENSTOCK_ATTEMPT\"]\n";
  auto first = StartWorker(handler);
  const TaskId id = client->Enqueue("q", "slow", "").value();
  while (!std::filesystem::exists(mark)) std::this_thread::yield();
  first->Signal(SIGKILL);
  first->Wait();
  auto second = StartWorker(handler);
  auto result = client->Wait<std::string>(id, kLong);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(*result, "2\n");
  auto task = client->GetTask(id);
  ASSERT_EQ(task->attempts.size(), 2u);
  EXPECT_EQ(task->attempts[0].outcome, "lost");
}

// The units have systemd start a worker again that ended by a signal (tests/release/install/units_test.py).
TEST_F(DaemonsTest, PluginThatCrashesItsWorkerIsQuarantinedAndOtherTasksRunAgain) {
  StartBroker({"--sessions.grace", "1s"});
  auto client = Connect();
  const auto await_run = [&](TaskId id, size_t attempt) {
    while (true) {
      const TaskInfo task = client->GetTask(id).value();
      if (task.state == TaskState::kRunning && task.attempts.size() == attempt) return;
    }
  };
  const std::string held = MakePipe("held");
  const std::string trigger = MakePipe("trigger");
  ASSERT_TRUE(client->Queues().Create("q", {.max_crashes = 1}).ok());
  const std::string handlers = "  - plugin: " + CrashingPluginPath() + "\n";
  auto worker = StartWorker(handlers);
  const TaskId hold = client->Enqueue("q", "hold", held).value();
  await_run(hold, 1);
  const TaskId crash = client->Enqueue("q", "crash", trigger, {.max_attempts = 2}).value();
  await_run(crash, 1);
  LetGo(trigger);
  EXPECT_EQ(worker->Wait(), 128 + SIGSEGV) << worker->output();

  worker = StartWorker(handlers);
  EXPECT_EQ(client->Wait<std::string>(hold, kLong).value(), "2");
  await_run(crash, 2);
  LetGo(trigger);
  EXPECT_EQ(worker->Wait(), 128 + SIGABRT) << worker->output();

  worker = StartWorker(handlers);
  await_run(crash, 3);
  LetGo(trigger);
  EXPECT_EQ(worker->Wait(), 128 + SIGABRT) << worker->output();

  const TaskInfo dead = client->WaitTask(crash, kLong).value();
  EXPECT_EQ(dead.state, TaskState::kDead);
  EXPECT_EQ(dead.dead_reason, "quarantined");
  EXPECT_EQ(dead.lost_runs, 3u);
  ASSERT_EQ(dead.attempts.size(), 3u);
  for (const TaskAttempt& attempt : dead.attempts) {
    EXPECT_EQ(attempt.outcome, "lost");
    EXPECT_EQ(attempt.error_type, "worker lost");
    EXPECT_THAT(attempt.error_message, HasSubstr(attempt.number < 3 ? "worker disconnected" : "running alone"));
  }
  const TaskInfo other = client->GetTask(hold).value();
  ASSERT_EQ(other.attempts.size(), 2u);
  EXPECT_EQ(other.attempts[0].outcome, "lost");
  EXPECT_EQ(other.attempts[1].outcome, "completed");

  worker = StartWorker(handlers);
  const TaskId next = client->Enqueue("q", "hold", held).value();
  await_run(next, 1);
  LetGo(held);
  EXPECT_EQ(client->Wait<std::string>(next, kLong).value(), "1");
}

TEST_F(DaemonsTest, WorkerWhoseBrokerIsAwayStopsAndSaysWhatWasNotConfirmed) {
  StartBroker();
  auto client = Connect();
  const std::string held = MakePipe("held");
  auto worker = StartWorker("  - type: hold\n    command: [/bin/sh, -c, \"cat " + held + "\"]\n");
  const TaskId id = client->Enqueue("q", "hold", "").value();
  while (client->GetTask(id)->state != TaskState::kRunning) std::this_thread::yield();
  KillBroker();
  EXPECT_FALSE(worker->WaitForLine("disconnected").empty()) << worker->output();
  LetGo(held);
  worker->Signal(SIGTERM);
  EXPECT_EQ(worker->Wait(), 0) << worker->output();
  EXPECT_THAT(worker->output(),
              HasSubstr("waiting for the broker to acknowledge the last outcomes outcomes=1 at_most=5s"));
  EXPECT_THAT(worker->output(), HasSubstr("their tasks may run again outcomes=1"));
}

TEST_F(DaemonsTest, UniqueKeyHoldsAcrossAKillOfTheBroker) {
  StartBroker();
  const EnqueueOptions unique = {.unique_key = "invoice-7"};
  auto client = Connect();
  const NewTask task = {"q", "bill", "first", unique};
  const EnqueueResult first = client->EnqueueMany({task}).value().at(0);
  EXPECT_FALSE(first.duplicate);
  EXPECT_TRUE(client->EnqueueMany({task}).value().at(0).duplicate);
  KillBroker();
  StartBroker();
  const EnqueueResult second = client->EnqueueMany({{"q", "bill", "second", unique}}).value().at(0);
  EXPECT_TRUE(second.duplicate);
  EXPECT_EQ(second.id, first.id);
  EXPECT_EQ(client->Enqueue("q", "bill", "third", unique).value(), first.id);
  // A worker sees one task, the first; when it is finished the key is free.
  const std::string runs = folder_.path() + "/runs";
  auto worker =
      StartWorker("  - type: bill\n    command: [/bin/sh, -c, \"cat >> " + runs + "; echo >> " + runs + "\"]\n");
  ASSERT_TRUE(client->Wait<std::string>(first.id, kLong).ok());
  const EnqueueResult next = client->EnqueueMany({{"q", "bill", "next", unique}}).value().at(0);
  EXPECT_FALSE(next.duplicate);
  ASSERT_TRUE(client->Wait<std::string>(next.id, kLong).ok());
  std::ostringstream handled;
  handled << std::ifstream(runs).rdbuf();
  EXPECT_EQ(handled.str(), "first\nnext\n");
}

TEST_F(DaemonsTest, TermLetsAWorkerFinishAndTheBrokerExitWithZero) {
  StartBroker();
  auto client = Connect();
  const std::string mark = folder_.path() + "/running";
  auto worker =
      StartWorker("  - type: short\n    command: [/bin/sh, -c, \"touch " + mark + "; sleep 0.3; echo done\"]\n");
  const TaskId id = client->Enqueue("q", "short", "").value();
  while (!std::filesystem::exists(mark)) std::this_thread::yield();
  worker->Signal(SIGTERM);
  EXPECT_EQ(worker->Wait(), 0) << worker->output();
  EXPECT_EQ(client->Wait<std::string>(id, kLong).value(), "done\n");
  broker_->Signal(SIGTERM);
  EXPECT_EQ(broker_->Wait(), 0) << broker_->output();
}

TEST_F(DaemonsTest, ReportPluginMakesAReport) {
  StartBroker();
  auto client = Connect();
  auto worker = StartWorker(fmt::format("  - plugin: {}\n", BuildPath("lib/penstock/plugins/penstock-report.so")));
  const FileSource junit = FileSource::Bytes("<testsuite name='s'><testcase name='a' time='1'/></testsuite>");
  const TaskId id = client->Enqueue("q", "report.generate", "", {.files = {{"junit.xml", junit}}}).value();
  auto result = client->Wait<std::string>(id, kLong);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_THAT(*result, HasSubstr("\"tests\":1"));
  EXPECT_EQ(client->DownloadTo(id, "report.html", folder_.path() + "/report.html"), absl::OkStatus());
  // Broken XML is dead at once, with the parser's message and position.
  auto broken = client->WaitTask(
      client->Enqueue("q", "report.generate", R"({"title":"T","inline":["<testsuite>"]})").value(), kLong);
  EXPECT_EQ(broken->state, TaskState::kDead);
  EXPECT_EQ(broken->dead_reason, "rejected");
  EXPECT_EQ(broken->attempts.size(), 1u);
  EXPECT_THAT(broken->attempts[0].error_message, HasSubstr("inline[0]:1:12"));
}

TEST_F(DaemonsTest, SecondBrokerOnTheSameFolderIsRefused) {
  StartBroker();
  Process second(
      {kBin + "penstock-broker", "--data-dir", data(), "--grpc.address", "127.0.0.1:0", "--http.address", ""});
  EXPECT_EQ(second.Wait(), 73);
  EXPECT_THAT(second.WaitForLine("cannot start"), HasSubstr(std::to_string(broker_->pid())));
}

TEST_F(DaemonsTest, TakenPortIsASentence) {
  StartBroker();
  Process second({kBin + "penstock-broker", "--data-dir", folder_.path() + "/other", "--grpc.address", address(),
                  "--http.address", ""});
  EXPECT_EQ(second.Wait(), 69) << second.output();
  EXPECT_THAT(second.WaitForLine("cannot start"), HasSubstr(std::to_string(port_.number())));
}

TEST_F(DaemonsTest, OtherAddressWithoutTlsIsRefused) {
  Process broker({kBin + "penstock-broker", "--data-dir", data(), "--grpc.address", "0.0.0.0:0"});
  EXPECT_EQ(broker.Wait(), 78);
  EXPECT_THAT(broker.output(), HasSubstr("insecure"));
}

TEST_F(DaemonsTest, WrongConfigurationNamesFileAndLine) {
  const std::string config = folder_.path() + "/broker.yaml";
  std::ofstream(config) << "limits:\n  payloud: 1MiB\n";
  Process broker({kBin + "penstock-broker", "--config", config, "--check-config"});
  EXPECT_EQ(broker.Wait(), 78);
  EXPECT_THAT(broker.WaitForLine("payloud"), HasSubstr("broker.yaml:2"));
}

}  // namespace
}  // namespace penstock
