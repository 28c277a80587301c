#ifndef PENSTOCK_TESTS_UNIT_WORKER_DAEMON_COMMAND_FIXTURE_H_
#define PENSTOCK_TESTS_UNIT_WORKER_DAEMON_COMMAND_FIXTURE_H_

#include <signal.h>

#include <fstream>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/support/temp_folder.h"
#include "worker/daemon/command_handler.h"
#include "worker/daemon/launcher.h"
#include "worker/executor.h"

namespace penstock {

// Made before there are threads, as the daemon does.
inline const absl::Status kLauncher = StartLauncher();

// Runs commands as the executor does, and keeps what they tell.
class CommandTest : public ::testing::Test {
 protected:
  CommandTest() { signal(SIGPIPE, SIG_IGN); }  // as the daemon does

  class Recorder : public Executor::Observer {
   public:
    std::vector<bool> OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) override {
      for (Executor::Ended& run : ended) finished.set_value(std::move(run.outcome));
      return std::vector<bool>(next.size(), true);
    }
    absl::Status OnCheckpoint(TaskId, uint64_t, std::string checkpoint, const FollowUpPrefix&) override {
      if (checkpoint.size() > 65'536) return absl::InvalidArgumentError("checkpoint: must be at most 65536 bytes");
      checkpoints.push_back(checkpoint);
      if (checkpoints.size() == 1) saved.set_value(checkpoint);
      return absl::OkStatus();
    }
    void OnProgress(TaskId, uint64_t, double percent, std::string text) override {
      progress.emplace_back(percent, std::move(text));
    }
    void OnLog(TaskId, uint64_t, std::string line) override {
      log.push_back(line);
      if (line == "ready") ready.set_value();
    }
    std::promise<Outcome> finished;
    std::promise<void> ready;
    std::promise<std::string> saved;  // the first
    std::vector<std::pair<double, std::string>> progress;
    std::vector<std::string> log;
    std::vector<std::string> checkpoints;
  };

  static CommandOptions Shell(const std::string& script) {
    CommandOptions options;
    options.command = {"/bin/sh", "-c", script};
    return options;
  }
  void Submit(CommandOptions options, std::string payload = "", std::string checkpoint = "") {
    executor_ = std::make_unique<Executor>(
        1,
        std::map<std::string, RawHandler>{
            {"t",
             [options](TaskContext& context, std::string_view bytes) { return RunCommand(options, context, bytes); }}},
        recorder_);
    TaskDelivery task;
    task.id = TaskId(0, 1, 7);
    task.type = "t";
    task.queue = "q";
    task.attempt = 2;
    task.fencing_token = 99;
    task.run_timeout = run_timeout_;
    task.payload = std::move(payload);
    task.checkpoint = std::move(checkpoint);
    task.key = "customer-1";
    task.group = "acme";
    task.create_time = absl::FromUnixSeconds(1'800'000'000);
    task.headers = headers_;
    task.tags = tags_;
    std::vector<TaskDelivery> tasks;
    tasks.push_back(std::move(task));
    executor_->Submit(std::move(tasks));
  }
  Outcome Run(CommandOptions options, std::string payload = "") {
    Submit(std::move(options), std::move(payload));
    return recorder_->finished.get_future().get();
  }

  // A shell that ignores SIGTERM, tells its pid and says that it is ready, and goes on with `script`.
  std::string Grandchild(const std::string& script) const {
    return fmt::format("sh -c 'trap \"\" TERM; echo $$ > {0}.new; mv {0}.new {0}; echo ready >&2; {1}'", pid_file(),
                       script);
  }
  std::string pid_file() const { return folder_ / "pid"; }
  // At once: when the outcome is known nothing runs any more.
  void ExpectGrandchildHasEnded() {
    pid_t pid = 0;
    ASSERT_TRUE(std::ifstream(pid_file()) >> pid);
    if (kill(pid, 0) != 0) return;
    ADD_FAILURE() << "process " << pid << " goes on";
    kill(pid, SIGKILL);
  }

  testing::TempFolder folder_;
  absl::Duration run_timeout_;
  std::map<std::string, std::string> headers_;
  std::vector<std::string> tags_;
  std::shared_ptr<Recorder> recorder_ = std::make_shared<Recorder>();
  std::unique_ptr<Executor> executor_;
};

}  // namespace penstock

#endif  // PENSTOCK_TESTS_UNIT_WORKER_DAEMON_COMMAND_FIXTURE_H_
