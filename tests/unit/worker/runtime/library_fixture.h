#ifndef PENSTOCK_TESTS_UNIT_WORKER_RUNTIME_LIBRARY_FIXTURE_H_
#define PENSTOCK_TESTS_UNIT_WORKER_RUNTIME_LIBRARY_FIXTURE_H_

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "broker/test_broker.h"
#include "client/client.h"
#include "common/clock.h"
#include "common/log_sink.h"
#include "common/mutex.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/worker.h"

namespace penstock::library_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

inline constexpr absl::Duration kLong = absl::Minutes(1);

// Collects lines from any thread.
class Lines {
 public:
  void Add(std::string line) {
    MutexLock lock(mu_);
    lines_.push_back(std::move(line));
    added_.SignalAll();
  }
  std::vector<std::string> With(const std::string& part = "") {
    MutexLock lock(mu_);
    return Matching(part);
  }
  bool Await(const std::string& part) {
    const absl::Duration deadline = ElapsedNow() + kLong;
    MutexLock lock(mu_);
    while (Matching(part).empty() && ElapsedNow() < deadline) added_.WaitFor(mu_, deadline - ElapsedNow());
    return !Matching(part).empty();
  }

 private:
  std::vector<std::string> Matching(const std::string& part) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    std::vector<std::string> lines = lines_;
    std::erase_if(lines, [&](const std::string& line) { return line.find(part) == std::string::npos; });
    return lines;
  }

  Mutex mu_;
  CondVar added_;
  std::vector<std::string> lines_ ABSL_GUARDED_BY(mu_);
};

inline Outcome Succeed(TaskContext&, std::string_view) { return Outcome::Done(); }

// A broker, a client, and the process's log.
class LibraryTest : public ::testing::Test {
 protected:
  LibraryTest() {
    SetLogLevel(LogLevel::kInfo);
    SetLogSink([this](const LogEntry& entry) { log_.Add(std::string(entry.message)); });
  }
  ~LibraryTest() override { SetLogSink(nullptr); }

  TaskInfo Finish(NewTask task) {
    return client_->WaitTask(client_->Enqueue(std::move(task)).value().id, kLong).value();
  }

  Lines log_;
  Lines events_;
  const std::unique_ptr<TestBroker> broker_ = TestBroker::Start({.time_runs = true}).value();
  std::unique_ptr<Client> client_ = Client::Connect(broker_->address()).value();
  WorkerOptions options_ = {.broker = broker_->address(), .queues = {"q"}};
};

}  // namespace penstock::library_test

#endif  // PENSTOCK_TESTS_UNIT_WORKER_RUNTIME_LIBRARY_FIXTURE_H_
