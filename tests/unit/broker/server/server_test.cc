// The whole broker in this process on storage that fails: what a full disk, a failing disk and the watermark do to the
// calls of a service and a worker.

#include "broker/server/server.h"

#include <chrono>
#include <filesystem>
#include <future>
#include <string>
#include <system_error>
#include <vector>

#include "broker/storage/memory_store.h"
#include "client/client.h"
#include "common/mutex.h"
#include "common/random.h"
#include "gmock/gmock.h"
#include "grpcpp/create_channel.h"
#include "grpcpp/security/credentials.h"
#include "gtest/gtest.h"
#include "penstock/v1/admin_service.grpc.pb.h"
#include "tests/support/file_damage.h"
#include "tests/support/gated_store.h"
#include "tests/support/temp_folder.h"
#include "worker/worker.h"

namespace penstock::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr absl::Duration kLong = absl::Minutes(2);

BrokerOptions OnLoopback() {
  BrokerOptions options;
  options.grpc.address = "127.0.0.1:0";
  options.http.address = "";
  return options;
}

std::unique_ptr<Client> Connect(const Server& server, WhenUnavailable when_unavailable = WhenUnavailable::kWait) {
  ClientOptions options;
  options.broker = "127.0.0.1:" + std::to_string(server.grpc_port());
  options.timeout = kLong;
  options.when_unavailable = when_unavailable;
  return Client::Connect(options).value();
}

// Runs every task of queue "q" at once.
std::unique_ptr<Worker> StartWorker(const Server& server) {
  auto worker = std::make_unique<Worker>(
      WorkerOptions{.broker = "127.0.0.1:" + std::to_string(server.grpc_port()), .queues = {"q"}});
  worker->RegisterRaw("t", [](TaskContext&, std::string_view) { return Outcome::Done("ran"); });
  EXPECT_TRUE(worker->Start().ok());
  return worker;
}

TEST(ServerTest, FullDiskFailsCallsUntilThereIsRoomAgainAndLosesNothing) {
  GatedStore store;
  auto server = Server::StartOn(OnLoopback(), store, SystemClock()).value();
  auto patient = Connect(*server);
  auto hasty = Connect(*server, WhenUnavailable::kFailFast);
  const TaskId before = patient->Enqueue("q", "t", "x").value();

  store.Fail(absl::ResourceExhaustedError("no space left on device"));
  const absl::Status refused = hasty->Enqueue("q", "t", "x").status();
  EXPECT_TRUE(absl::IsUnavailable(refused)) << refused;
  // Again and again, as long as it is full: the engine's own first commit has no room either.
  EXPECT_FALSE(hasty->Enqueue("q", "t", "x").ok());

  store.Fail(absl::OkStatus());
  const TaskId after = patient->Enqueue("q", "t", "x").value();
  absl::StatusOr<TaskId> hasty_after = refused;
  while (!hasty_after.ok()) hasty_after = hasty->Enqueue("q", "t", "x");  // it connects anew after a pause
  auto worker = StartWorker(*server);
  for (const TaskId id : {before, after, *hasty_after}) {
    const TaskInfo task = patient->WaitTask(id, kLong).value();
    EXPECT_EQ(task.state, TaskState::kCompleted);
    EXPECT_EQ(task.attempt, 1);
  }
  worker->Stop();
  server->Stop();
}

TEST(ServerTest, StalledDiskBlocksNeitherNewConnectionsNorCallsThatNeedNoCommit) {
  GatedStore store;
  auto server = Server::StartOn(OnLoopback(), store, SystemClock()).value();
  auto client = Connect(*server);
  ASSERT_TRUE(client->Enqueue("q", "t", "x").ok());
  store.Hold();
  auto stalled = std::async(std::launch::async, [&client] { return client->Enqueue("q", "t", "x").status(); });
  store.AwaitHeld();

  const auto stub = v1::AdminService::NewStub(
      grpc::CreateChannel("127.0.0.1:" + std::to_string(server->grpc_port()), grpc::InsecureChannelCredentials()));
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::minutes(1));
  v1::GetQueueResponse response;
  EXPECT_EQ(stub->GetQueue(&context, {}, &response).error_code(), grpc::StatusCode::INVALID_ARGUMENT);

  store.Open();
  EXPECT_TRUE(stalled.get().ok());
  server->Stop();
}

TEST(ServerTest, FailingDiskEndsTheBrokerWithItsOwnExitCode) {
  GatedStore store;
  auto server = Server::StartOn(OnLoopback(), store, SystemClock()).value();
  auto client = Connect(*server, WhenUnavailable::kFailFast);
  ASSERT_TRUE(client->Enqueue("q", "t", "x").ok());
  store.Fail(absl::InternalError("IO error: fdatasync: Input/output error"));
  EXPECT_FALSE(client->Enqueue("q", "t", "x").ok());
  const absl::Status end = server->Wait();
  EXPECT_THAT(std::string(end.message()), HasSubstr("Input/output error"));
  EXPECT_EQ(ExitCodeOf(end), kExitStorage);
  server->Stop();
}

// Nothing that a restart mends: the service manager is not to try.
TEST(ServerTest, DamageEndsTheBrokerWithTheExitCodeForAPerson) {
  GatedStore store;
  auto server = Server::StartOn(OnLoopback(), store, SystemClock()).value();
  auto client = Connect(*server, WhenUnavailable::kFailFast);
  store.Fail(absl::DataLossError("the store is corrupt and cannot continue"));
  EXPECT_FALSE(client->Enqueue("q", "t", "x").ok());
  const absl::Status end = server->Wait();
  EXPECT_TRUE(absl::IsDataLoss(end)) << end;
  EXPECT_EQ(ExitCodeOf(end), 78);
  server->Stop();
}

TEST(ServerTest, BelowTheWatermarkEnqueuesAreRefusedAndCompletionsGoOn) {
  testing::TempFolder folder;
  BrokerOptions options = OnLoopback();
  options.data_dir = folder / "data";
  options.disk.watermark = 0;
  TaskId waiting;
  {
    auto server = Server::Start(options).value();
    waiting = Connect(*server)->Enqueue("q", "t", "x").value();
  }
  options.disk.watermark = uint64_t{1} << 60;  // more than any disk has free
  auto server = Server::Start(options).value();
  auto client = Connect(*server);
  // It asks for a pause of 30 s: who waits for less is told at once, with the reason, and that nothing was stored.
  const absl::Status refused = client->Enqueue("q", "t", "x", {.timeout = absl::Seconds(20)}).status();
  EXPECT_TRUE(absl::IsResourceExhausted(refused)) << refused;
  EXPECT_THAT(std::string(refused.message()), HasSubstr("free some space"));
  auto worker = StartWorker(*server);
  EXPECT_EQ(client->WaitTask(waiting, kLong).value().state, TaskState::kCompleted);
  worker->Stop();
  server->Stop();
}

// A store in memory whose snapshots a test can hold: those are what callers' reads go through, while the core reads the
// store itself.
class HeldReadsStore final : public Store {
 public:
  // From now on a read of a snapshot waits for Open, those of snapshots that are there already as well.
  void Hold() { Set(true); }
  void Open() { Set(false); }
  void AwaitHeld(int reads) {
    MutexLock lock(mu_);
    while (waiting_ < reads) changed_.Wait(mu_);
  }

  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override {
    return memory_.Get(family, key);
  }
  absl::Status Scan(Family family, std::string_view begin, std::string_view end,
                    absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
    return memory_.Scan(family, begin, end, visit);
  }
  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end,
                            absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
    return memory_.ScanBackward(family, begin, end, visit);
  }
  absl::Status Commit(const CommitBatch& batch, bool sync) override { return memory_.Commit(batch, sync); }
  std::unique_ptr<StoreReader> Snapshot() const override {
    return std::make_unique<HeldSnapshot>(*this, memory_.Snapshot());
  }
  Health GetHealth() const override { return memory_.GetHealth(); }

 private:
  class HeldSnapshot final : public StoreReader {
   public:
    HeldSnapshot(const HeldReadsStore& store, std::unique_ptr<StoreReader> snapshot)
        : store_(store), snapshot_(std::move(snapshot)) {}
    absl::StatusOr<std::string> Get(Family family, std::string_view key) const override {
      store_.WaitAtGate();
      return snapshot_->Get(family, key);
    }
    absl::Status Scan(Family family, std::string_view begin, std::string_view end,
                      absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
      store_.WaitAtGate();
      return snapshot_->Scan(family, begin, end, visit);
    }
    absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end,
                              absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
      store_.WaitAtGate();
      return snapshot_->ScanBackward(family, begin, end, visit);
    }

   private:
    const HeldReadsStore& store_;
    const std::unique_ptr<StoreReader> snapshot_;
  };

  void WaitAtGate() const {
    MutexLock lock(mu_);
    ++waiting_;
    changed_.SignalAll();
    while (held_) changed_.Wait(mu_);
    --waiting_;
  }
  void Set(bool held) {
    MutexLock lock(mu_);
    held_ = held;
    changed_.SignalAll();
  }

  MemoryStore memory_;
  mutable Mutex mu_;
  mutable CondVar changed_;
  bool held_ ABSL_GUARDED_BY(mu_) = false;
  mutable int waiting_ ABSL_GUARDED_BY(mu_) = 0;
};

TEST(ServerTest, ReadsThatTheDiskHoldsUpHoldUpNothingElse) {
  HeldReadsStore store;
  auto server = Server::StartOn(OnLoopback(), store, SystemClock()).value();
  auto client = Connect(*server);
  const TaskId waiting = client->Enqueue("q", "other", "x").value();
  std::promise<void> ran;
  Worker worker(WorkerOptions{.broker = "127.0.0.1:" + std::to_string(server->grpc_port()), .queues = {"q"}});
  worker.RegisterRaw("t", [&](TaskContext&, std::string_view) {
    ran.set_value();
    return Outcome::Done("ran");
  });
  ASSERT_TRUE(worker.Start().ok());

  store.Hold();
  std::vector<std::future<absl::Status>> reads;
  for (int i = 0; i < 4; ++i) {
    reads.push_back(std::async(std::launch::async, [&] { return client->GetTask(waiting).status(); }));
    reads.push_back(std::async(std::launch::async, [&] { return client->ListTasks({.queue = "q"}).status(); }));
  }
  store.AwaitHeld(2);  // all threads of the read pool

  // Enough for a busy machine, and less than the reads would wait.
  const absl::StatusOr<TaskId> task = client->Enqueue("q", "t", "x", {.timeout = absl::Seconds(60)});
  EXPECT_TRUE(task.ok()) << task.status();
  EXPECT_EQ(ran.get_future().wait_for(std::chrono::seconds(60)), std::future_status::ready);
  for (const auto& read : reads) EXPECT_EQ(read.wait_for(std::chrono::seconds(0)), std::future_status::timeout);

  store.Open();
  for (auto& read : reads) EXPECT_TRUE(read.get().ok());
  EXPECT_EQ(client->WaitTask(*task, kLong).value().state, TaskState::kCompleted);
  worker.Stop();
  server->Stop();
}

// A status as operators see it.
v1::BrokerStatus StatusOf(const Server& server) {
  const auto channel =
      grpc::CreateChannel("127.0.0.1:" + std::to_string(server.grpc_port()), grpc::InsecureChannelCredentials());
  grpc::ClientContext context;
  v1::GetStatusResponse response;
  const grpc::Status status =
      v1::AdminService::NewStub(channel)->GetStatus(&context, v1::GetStatusRequest(), &response);
  EXPECT_TRUE(status.ok()) << status.error_message();
  return response.broker();
}

TEST(ServerTest, ABackupTellsOfTheCommitThatItHas) {
  testing::TempFolder folder;
  BrokerOptions options = OnLoopback();
  options.data_dir = folder / "data";
  options.backup.dir = folder / "backups";
  options.disk.watermark = 0;
  auto server = Server::Start(options).value();
  const auto client = Connect(*server);
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(client->Enqueue("q", "t", "x").ok());
  const v1::BrokerStatus status = StatusOf(*server);
  EXPECT_GE(status.commit_count(), 3u);

  const auto admin = v1::AdminService::NewStub(
      grpc::CreateChannel("127.0.0.1:" + std::to_string(server->grpc_port()), grpc::InsecureChannelCredentials()));
  grpc::ClientContext context;
  const auto reader = admin->CreateBackup(&context, v1::CreateBackupRequest());
  v1::Backup backup;
  for (v1::CreateBackupResponse response; reader->Read(&response);) backup = response.backup();
  ASSERT_TRUE(reader->Finish().ok());
  EXPECT_EQ(backup.epoch(), status.epoch());
  EXPECT_GE(backup.commit_sequence(), status.commit_count());
  EXPECT_GT(backup.files(), 0);
  EXPECT_GT(backup.bytes(), static_cast<uint64_t>(backup.files()));
  EXPECT_GT(backup.commit_time().seconds(), 0);
  EXPECT_LE(backup.commit_time().seconds(), backup.create_time().seconds());
}

TEST(ServerTest, DamageThatAScrubFindsIsToldInTheStatusAndTheBrokerGoesOn) {
  testing::TempFolder folder;
  BrokerOptions options = OnLoopback();
  options.data_dir = folder / "data";
  options.disk.watermark = 0;
  options.http.address = "127.0.0.1:0";
  options.storage.scrub_rate = 0;
  const std::string payload = RandomBytes(100'000);  // which does not become less in a file
  {
    auto server = Server::Start(options).value();
    ASSERT_TRUE(Connect(*server)->Enqueue("q", "other", payload, {.delay = absl::Hours(1)}).ok());
  }
  // The next start writes the log out to table files and compacts them. That has a life of its own, so that the
  // compaction is over before a bit is flipped.
  {
    auto server = Server::Start(options).value();
    server->ScrubNow();
    EXPECT_THAT(StatusOf(*server).problems(), IsEmpty());
  }
  auto server = Server::Start(options).value();
  EXPECT_THAT(StatusOf(*server).problems(), IsEmpty());
  std::string flipped;
  v1::BrokerStatus status;
  while (status.problems().empty()) {
    std::vector<std::string> large;
    for (const std::string& file : testing::FilesIn(options.data_dir, ".sst")) {
      std::error_code gone;
      const uintmax_t size = std::filesystem::file_size(file, gone);
      if (!gone && size >= payload.size()) large.push_back(file);
    }
    // Two: a compaction is writing one anew. It must not meet the damage, which would end the store; and if it took the
    // place of the one that was damaged, that is next.
    if (large.size() == 1 && large.front() != flipped) {
      flipped = large.front();
      testing::FlipBit(flipped, 50'000);
    }
    server->ScrubNow();
    status = StatusOf(*server);
  }
  EXPECT_THAT(status.problems(),
              ElementsAre(AllOf(HasSubstr("stored files are corrupt"), HasSubstr("penstock-broker --repair"),
                                HasSubstr(std::filesystem::path(flipped).filename().string()))));
  auto client = Connect(*server);
  auto worker = StartWorker(*server);
  EXPECT_EQ(client->WaitTask(client->Enqueue("q", "t", "x").value(), kLong).value().state, TaskState::kCompleted);
  worker->Stop();
  server->Stop();
}

// A machine whose clock on the wall people set.
class SettableClock : public Clock {
 public:
  Now Read() const override {
    MutexLock lock(mu_);
    return {now_.wall + wrong_by_, now_.elapsed};
  }
  void Set(absl::Duration wrong_by) {
    MutexLock lock(mu_);
    wrong_by_ = wrong_by;
  }
  void Pass(absl::Duration time) {
    MutexLock lock(mu_);
    now_.wall += time;
    now_.elapsed += time;
  }

 private:
  mutable Mutex mu_;
  Now now_ ABSL_GUARDED_BY(mu_) = {absl::FromUnixSeconds(1'800'000'000), absl::Hours(1)};
  absl::Duration wrong_by_ ABSL_GUARDED_BY(mu_);
};

TEST(ServerTest, AClockThatIsSetMovesMomentsAndNoSpan) {
  MemoryStore store;
  SettableClock clock;
  auto server = Server::StartOn(OnLoopback(), store, clock).value();
  auto client = Connect(*server);
  auto worker = StartWorker(*server);
  const absl::Time right = clock.Read().wall;
  // The engine looks at the clock before it takes a call.
  auto enqueue = [&](EnqueueOptions options) { return client->Enqueue("q", "t", "x", options).value(); };
  auto state = [&](TaskId id) { return client->GetTask(id).value().state; };
  const TaskId span = enqueue({.delay = absl::Hours(2)});
  const TaskId moment = enqueue({.run_time = right + absl::Hours(2)});

  // Ahead by three hours, for a moment.
  clock.Set(absl::Hours(3));
  EXPECT_EQ(client->WaitTask(enqueue({}), kLong).value().create_time, right);
  EXPECT_THAT(StatusOf(*server).notices(), ElementsAre(HasSubstr("jumped 3h ahead")));
  EXPECT_EQ(state(span), TaskState::kScheduled);
  EXPECT_EQ(state(moment), TaskState::kScheduled);
  clock.Set(absl::ZeroDuration());
  enqueue({});
  EXPECT_THAT(StatusOf(*server).notices(), IsEmpty());

  // And for good: it had been late.
  clock.Set(absl::Hours(3));
  enqueue({});
  clock.Pass(absl::Seconds(5));
  EXPECT_EQ(client->WaitTask(enqueue({}), kLong).value().create_time, clock.Read().wall);
  EXPECT_EQ(client->WaitTask(moment, kLong).value().state, TaskState::kCompleted);
  EXPECT_THAT(StatusOf(*server).notices(), ElementsAre(HasSubstr("was set 3h ahead")));
  // Statistics keep their age, and their timestamps follow the clock.
  const std::string statistics = client->Call("StatsService.GetStats", R"({"window": "60s"})").value();
  EXPECT_THAT(statistics,
              HasSubstr(absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", right + absl::Hours(3), absl::UTCTimeZone())));
  EXPECT_THAT(statistics, ::testing::ContainsRegex(R"("completed": ?"[3-9]")"));
  EXPECT_EQ(state(span), TaskState::kScheduled);
  clock.Pass(absl::Hours(2));
  server->LookAtClock();
  EXPECT_EQ(client->WaitTask(span, kLong).value().state, TaskState::kCompleted);
  worker->Stop();
  server->Stop();
}

}  // namespace
}  // namespace penstock::broker
