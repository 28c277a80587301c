// The real broker behind a network that is cut: what was acknowledged is kept, what runs goes on, nothing happens
// twice.

#include <signal.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <set>
#include <thread>
#include <vector>

#include "client/client.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "grpcpp/create_channel.h"
#include "gtest/gtest.h"
#include "penstock/v1/admin_service.grpc.pb.h"
#include "tests/features/integration/process_constants.h"
#include "tests/support/broker_process.h"
#include "tests/support/certificates.h"
#include "tests/support/tcp_relay.h"
#include "tests/support/temp_folder.h"
#include "worker/worker.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using testing::Process;
using testing::TcpRelay;
using testing::TempFolder;

// Opens once; whoever waits goes on.
class Gate {
 public:
  void Open() {
    MutexLock lock(mu_);
    open_ = true;
    changed_.SignalAll();
  }
  void Wait() {
    MutexLock lock(mu_);
    while (!open_) changed_.Wait(mu_);
  }

 private:
  Mutex mu_;
  CondVar changed_;
  bool open_ ABSL_GUARDED_BY(mu_) = false;
};

class ConnectionsTest : public ::testing::Test {
 protected:
  void Start(const std::string& grace, std::vector<std::string> more = {}) {
    more.insert(more.begin(), "--sessions.grace=" + grace);
    broker_ = std::make_unique<testing::BrokerProcess>(folder_ / "data", more);
    ASSERT_TRUE(broker_->WaitUntilReady()) << broker_->output();
    port_ = broker_->port();
    relay_ = std::make_unique<TcpRelay>(port_);
    client_ = Client::Connect(address()).value();
  }
  // Around the relay.
  std::string address() const { return fmt::format("127.0.0.1:{}", port_); }
  WorkerOptions OptionsFor(const std::string& broker, const std::string& name) const {
    WorkerOptions options;
    options.broker = broker;
    options.queues = {"q"};
    options.concurrency = 8;
    options.name = name;
    options.reconnect_max = absl::Milliseconds(200);
    return options;
  }
  v1::QueueStats Stats() const {
    auto admin = v1::AdminService::NewStub(grpc::CreateChannel(address(), grpc::InsecureChannelCredentials()));
    grpc::ClientContext context;
    v1::GetQueueRequest request;
    request.set_name("q");
    v1::GetQueueResponse response;
    const grpc::Status status = admin->GetQueue(&context, request, &response);
    EXPECT_TRUE(status.ok()) << status.error_message();
    return response.queue().stats();
  }

  // A program of ours with these variables.
  std::unique_ptr<Process> Run(const std::string& program, std::vector<std::string> arguments,
                               std::vector<std::string> variables = {}) const {
    std::vector<std::string> command = {"/usr/bin/env", "PENSTOCK_ENDPOINT=localhost:" + std::to_string(port_)};
    command.insert(command.end(), variables.begin(), variables.end());
    command.push_back(kBin + program);
    command.insert(command.end(), arguments.begin(), arguments.end());
    return std::make_unique<Process>(command);
  }
  // A penstock-worker's configuration.
  std::string WorkerFile() const {
    const std::string path = folder_.path() + "/worker.yaml";
    std::ofstream(path) << "broker: localhost:" << port_
                        << "\nqueues: [q]\nhandlers:\n  - {type: t, command: [tr, a-z, A-Z]}\n";
    return path;
  }
  std::string Write(const std::string& name, const std::string& text) const {
    const std::string path = folder_.path() + "/" + name;
    std::ofstream(path) << text;
    return path;
  }

  TempFolder folder_;
  std::unique_ptr<testing::BrokerProcess> broker_;
  int port_ = 0;
  std::unique_ptr<TcpRelay> relay_;
  std::unique_ptr<Client> client_;
};

TEST_F(ConnectionsTest, RunningTasksOutliveCutsOfTheirStreamAndRunOnce) {
  Start("20s");
  Gate gate;
  std::atomic<int> runs = 0;
  Worker worker(OptionsFor(relay_->address(), "cut"));
  worker.RegisterRaw("t", [&](TaskContext& context, std::string_view payload) {
    ++runs;
    if (payload == "long") gate.Wait();
    return Outcome::Done(std::to_string(context.attempt()));
  });
  ASSERT_TRUE(worker.Start().ok());
  std::vector<TaskId> ids;
  for (int i = 0; i < 4; ++i) ids.push_back(client_->Enqueue("q", "t", std::string("long")).value());
  while (runs < 4) std::this_thread::yield();
  for (int cut = 0; cut < 5; ++cut) {
    const int connections = relay_->accepted();
    relay_->Cut();
    // Others pass while the four run; some of their outcomes are cut off on their way.
    for (int i = 0; i < 200; ++i) ids.push_back(client_->Enqueue("q", "t", std::string("short")).value());
    while (relay_->accepted() == connections) std::this_thread::yield();
  }
  gate.Open();
  for (TaskId id : ids) EXPECT_EQ(client_->Wait<std::string>(id, kLong).value(), "1") << id.ToString();
  EXPECT_EQ(runs, static_cast<int>(ids.size()));
  worker.Stop();
}

TEST_F(ConnectionsTest, WorkerThatStopsInABackoffSaysGoodbye) {
  Start("5m", {"--sessions.lease-default=5m"});
  WorkerOptions options = OptionsFor(relay_->address(), "stopping");
  options.reconnect_min = options.reconnect_max = absl::Hours(1000);
  Worker worker(options);
  worker.RegisterRaw("t", [](TaskContext&, std::string_view) { return Outcome::Done(); });
  ASSERT_TRUE(worker.Start().ok());
  while (!worker.health().connected) std::this_thread::yield();
  relay_->Cut();
  while (worker.health().connected) std::this_thread::yield();
  EXPECT_THAT(client_->Call("AdminService.ListWorkers", "{}").value(), HasSubstr("stopping"));
  worker.Stop();
  EXPECT_THAT(client_->Call("AdminService.ListWorkers", "{}").value(), Not(HasSubstr("stopping")));
}

TEST_F(ConnectionsTest, EnqueuesAcrossCutsHappenOnce) {
  Start("3s");
  ClientOptions options;
  options.broker = relay_->address();
  options.timeout = kLong;
  options.reconnect_max = absl::Milliseconds(100);
  auto client = Client::Connect(options).value();
  constexpr int kCallers = 8;
  constexpr int kTasks = 500;
  std::vector<std::vector<TaskId>> ids(kCallers);
  std::atomic<int> callers = kCallers;
  std::atomic<int> acknowledged = 0;
  std::vector<std::thread> threads;
  for (int caller = 0; caller < kCallers; ++caller) {
    threads.emplace_back([&, caller] {
      for (int i = 0; i < kTasks; ++i) {
        auto id = client->Enqueue("q", "t", fmt::format("{}/{}", caller, i));
        EXPECT_TRUE(id.ok()) << id.status();
        if (!id.ok()) break;
        ids[caller].push_back(*id);
        ++acknowledged;
      }
      --callers;
    });
  }
  // Some get through between cuts, or nothing ever would.
  int cuts = 0;
  int acknowledged_before = 0;
  while (callers > 0) {
    if (acknowledged < acknowledged_before + 400) {
      std::this_thread::yield();
      continue;
    }
    acknowledged_before = acknowledged;
    relay_->Cut();
    ++cuts;
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_GE(cuts, 5);
  std::set<TaskId> unique;
  for (int caller = 0; caller < kCallers; ++caller) {
    ASSERT_EQ(ids[caller].size(), static_cast<size_t>(kTasks));
    for (int i = 0; i < kTasks; ++i) {
      unique.insert(ids[caller][i]);
      if (i % 50 == 0) {
        EXPECT_EQ(client_->GetTask(ids[caller][i], true).value().payload, fmt::format("{}/{}", caller, i));
      }
    }
  }
  EXPECT_EQ(unique.size(), static_cast<size_t>(kCallers * kTasks));
  EXPECT_EQ(Stats().enqueued_total(), static_cast<uint64_t>(kCallers * kTasks));
}

TEST_F(ConnectionsTest, ReadsAndWaitsAcrossCutsAreRepeated) {
  Start("3s");
  ClientOptions options;
  options.broker = relay_->address();
  options.timeout = kLong;
  options.reconnect_max = absl::Milliseconds(100);
  auto client = Client::Connect(options).value();
  const TaskId id = client_->Enqueue("q", "t", std::string("x")).value();
  auto wait = client->WaitFuture(id, kLong);
  std::atomic<bool> stop = false;
  std::atomic<int> reads = 0;
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&] {
      while (!stop) {
        auto task = client->GetTask(id);
        EXPECT_TRUE(task.ok()) << task.status();
        if (!task.ok()) break;
        ++reads;
      }
    });
  }
  for (int cut = 0; cut < 10; ++cut) {
    const int before = reads;
    while (reads < before + 20 && !HasFailure()) std::this_thread::yield();
    relay_->Cut();
  }
  stop = true;
  for (std::thread& thread : threads) thread.join();
  EXPECT_TRUE(client->CancelTask(id).value());
  EXPECT_EQ(wait.get().value().state, TaskState::kCancelled);
}

TEST_F(ConnectionsTest, CompletionOfAWorkerThatWasCutOffTooLongIsRefused) {
  Start("200ms");
  Gate gate;
  std::atomic<bool> told = false;
  Worker first(OptionsFor(relay_->address(), "first"));
  first.RegisterRaw("t", [&](TaskContext& context, std::string_view) {
    context.Progress(1, "begun");
    gate.Wait();
    told = context.WaitForCancel(kLong) && context.cancel_reason() == CancelReason::kLeaseLost;
    return Outcome::Done("first");
  });
  ASSERT_TRUE(first.Start().ok());
  const TaskId id = client_->Enqueue("q", "t", std::string("x")).value();
  while (client_->GetTask(id).value().progress_text != "begun") std::this_thread::yield();
  relay_->Refuse(true);
  relay_->Cut();
  Worker second(OptionsFor(address(), "second"));
  second.RegisterRaw("t", [](TaskContext&, std::string_view) { return Outcome::Done("second"); });
  ASSERT_TRUE(second.Start().ok());
  EXPECT_EQ(client_->Wait<std::string>(id, kLong).value(), "second");
  // Back on the network, the first learns that the task is no longer its own; what it says of it changes nothing.
  relay_->Refuse(false);
  gate.Open();
  first.Stop();
  EXPECT_TRUE(told);
  const TaskInfo task = client_->GetTask(id).value();
  EXPECT_EQ(task.result, "second");
  ASSERT_EQ(task.attempts.size(), 2u);
  EXPECT_EQ(task.attempts[0].outcome, "lost");
  EXPECT_EQ(task.attempts[1].outcome, "completed");
  EXPECT_EQ(Stats().completed_total(), 1u);
  second.Stop();
}

TEST_F(ConnectionsTest, ClientThatDiesMidStreamLeavesWholeTasks) {
  Start("3s");
  // exec: the process that is killed is the client. `yes` ends with its pipe.
  Process producer(
      {"/bin/bash", "-c",
       fmt::format("exec {}penstock --broker {} enqueue q t --stdin-lines < <(yes payload)", kBin, address())});
  client_->Enqueue("q", "t", std::string("payload")).value();  // so that there is a queue to ask for
  while (Stats().enqueued_total() < 2'000) std::this_thread::yield();
  producer.Signal(SIGKILL);
  EXPECT_EQ(producer.Wait(), 128 + SIGKILL);
  // The broker goes on; what had reached it is whole, and every task runs once.
  std::atomic<uint64_t> runs = 0;
  std::atomic<uint64_t> broken = 0;
  Worker worker(OptionsFor(address(), "after"));
  worker.RegisterRaw("t", [&](TaskContext&, std::string_view payload) {
    ++runs;
    if (payload != "payload" && payload != "last") ++broken;
    return Outcome::Done();
  });
  ASSERT_TRUE(worker.Start().ok());
  ASSERT_TRUE(client_->Wait<std::string>(client_->Enqueue("q", "t", std::string("last")).value(), kLong).ok());
  v1::QueueStats stats = Stats();
  while (stats.completed_total() < stats.enqueued_total()) stats = Stats();
  worker.Stop();
  EXPECT_EQ(broken, 0u);
  EXPECT_EQ(runs, stats.enqueued_total());
  EXPECT_GE(runs, 2'000u);
}

TEST_F(ConnectionsTest, AProxyForTheWebKeepsNobodyAway) {
  Start("3s");
  // As on a machine that needs one for apt. Nobody listens on port 1.
  const std::vector<std::string> proxy = {"http_proxy=http://127.0.0.1:1", "https_proxy=http://127.0.0.1:1"};
  auto worker = Run("penstock-worker", {"--config", WorkerFile()}, proxy);
  EXPECT_FALSE(worker->WaitForLine("connected broker=").empty()) << worker->output();
  auto command = Run("penstock", {"enqueue", "q", "t", "hello", "--wait"}, proxy);
  EXPECT_EQ(command->Wait(), 0);
  EXPECT_THAT(command->output(), HasSubstr("HELLO"));
  // By way of the client library.
  auto bench = Run("penstock", {"bench", "enqueue", "--tasks", "10"}, proxy);
  EXPECT_EQ(bench->Wait(), 0) << bench->output();
}

TEST_F(ConnectionsTest, WhoIsNotUnderstoodOverTlsIsToldWhy) {
  const absl::Time then = absl::FromUnixSeconds(1'700'000'000);
  const auto expired = testing::MakeCertificate("DNS:localhost", then - absl::Hours(1), then);
  const std::string certificate = Write("cert.pem", expired.certificate);
  Start("3s", {"--tls.cert", certificate, "--tls.key", Write("key.pem", expired.key)});
  EXPECT_FALSE(broker_->WaitForLine("it expired on 2023-11-14 22:13 UTC").empty());

  auto plain = Run("penstock", {"status"});
  EXPECT_EQ(plain->Wait(), 5);
  EXPECT_EQ(plain->output(), fmt::format("penstock: cannot reach the broker at localhost:{}: TLS: the broker requires "
                                         "TLS, but this client is not using it; set the CA certificate (--tls-ca)\n",
                                         port_));
  auto trusting = Run("penstock", {"status", "--tls-ca", certificate});
  EXPECT_EQ(trusting->Wait(), 5);
  EXPECT_EQ(trusting->output(),
            fmt::format("penstock: cannot reach the broker at localhost:{}: TLS: the broker's certificate expired on "
                        "2023-11-14 22:13 UTC; renew it (tls.cert on the broker)\n",
                        port_));
  auto worker = Run("penstock-worker", {"--config", WorkerFile(), "--tls.ca", certificate});
  EXPECT_THAT(worker->WaitForLine("disconnected"), HasSubstr("reason=\"TLS: the broker's certificate expired on "));
  EXPECT_THAT(worker->output(), Not(HasSubstr("ssl_transport_security")));

  ClientOptions options;
  options.broker = fmt::format("localhost:{}", port_);
  options.ca_file = certificate;
  options.timeout = absl::Milliseconds(500);
  auto client = Client::Connect(options).value();
  // Waiting for a broker, too, ends with the reason.
  EXPECT_THAT(std::string(client->GetTask(TaskId()).status().message()), HasSubstr("certificate expired on"));
  EXPECT_THAT(std::string(client->Enqueue("q", "t", std::string()).status().message()),
              HasSubstr("certificate expired on"));
  options.when_unavailable = WhenUnavailable::kFailFast;
  client = Client::Connect(options).value();
  EXPECT_THAT(std::string(client->Enqueue("q", "t", std::string()).status().message()),
              HasSubstr("certificate expired on"));
}

}  // namespace
}  // namespace penstock
