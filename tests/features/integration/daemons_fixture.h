#ifndef PENSTOCK_TESTS_FEATURES_INTEGRATION_DAEMONS_FIXTURE_H_
#define PENSTOCK_TESTS_FEATURES_INTEGRATION_DAEMONS_FIXTURE_H_

#include <signal.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/time/clock.h"
#include "client/client.h"
#include "common/clock.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/features/integration/process_constants.h"
#include "tests/support/broker_process.h"
#include "tests/support/project_paths.h"
#include "tests/support/reserved_port.h"
#include "tests/support/temp_folder.h"

namespace penstock {

// A broker and workers in processes of their own.
class DaemonsTest : public ::testing::Test {
 protected:
  void StartBroker(std::vector<std::string> more = {}) {
    more.insert(more.begin(), "--grpc.address=" + address());
    broker_ = std::make_unique<testing::BrokerProcess>(data(), more);
    ASSERT_TRUE(broker_->WaitUntilReady()) << broker_->output();
  }
  void KillBroker() {
    broker_->Signal(SIGKILL);
    broker_->Wait();
  }
  std::string address() const { return port_.address(); }
  std::string data() const { return folder_.path() + "/data"; }
  std::unique_ptr<Client> Connect() { return Client::Connect(address()).value(); }
  // `before`: what stands in front of the program on the command line, for instance env and variables.
  std::unique_ptr<testing::Process> StartWorker(const std::string& handlers, const std::string& more = "",
                                                std::vector<std::string> before = {}) {
    const std::string config = folder_.path() + fmt::format("/worker{}.yaml", ++workers_);
    std::ofstream(config) << "broker: " << address() << "\nqueues: [q]\nconcurrency: 4\n"
                          << more << "handlers:\n"
                          << handlers;
    for (const std::string& word : {kBin + "penstock-worker", std::string("--config"), config}) before.push_back(word);
    auto worker = std::make_unique<testing::Process>(before);
    EXPECT_FALSE(worker->WaitForLine("connected").empty()) << worker->output();
    return worker;
  }

  // Handlers that read this pipe wait until LetGo.
  std::string MakePipe(const std::string& name) {
    const std::string path = folder_.path() + "/" + name;
    EXPECT_EQ(mkfifo(path.c_str(), 0600), 0);
    return path;
  }
  // Whoever takes in orphans may leave a process that has ended as a zombie (Z), which is dead (X) while it is reaped.
  static bool Runs(pid_t pid) {
    std::string name, state;
    return bool(std::ifstream(fmt::format("/proc/{}/stat", pid)) >> name >> name >> state) && state != "Z" &&
           state != "X";
  }
  static void WaitForEnd(pid_t pid) {
    const absl::Duration limit = ElapsedNow() + absl::Seconds(30);
    while (Runs(pid) && ElapsedNow() < limit) absl::SleepFor(absl::Milliseconds(1));
    if (!Runs(pid)) return;
    ADD_FAILURE() << "nobody is left to end process " << pid;
    kill(pid, SIGKILL);
  }
  // Waits for a file that a program writes in one step, and reads its numbers.
  static std::vector<pid_t> ReadPids(const std::string& path) {
    while (!std::filesystem::exists(path)) std::this_thread::yield();
    std::ifstream file(path);
    std::vector<pid_t> pids;
    for (pid_t pid; file >> pid;) pids.push_back(pid);
    return pids;
  }
  static void LetGo(const std::string& pipe) { std::ofstream writer(pipe); }

  testing::TempFolder folder_;
  testing::ReservedPort port_;
  std::unique_ptr<testing::BrokerProcess> broker_;
  int workers_ = 0;
};

}  // namespace penstock

#endif  // PENSTOCK_TESTS_FEATURES_INTEGRATION_DAEMONS_FIXTURE_H_
