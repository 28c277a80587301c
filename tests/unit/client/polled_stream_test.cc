// Handing a stream between its background thread and a blocked caller.

#include "common/grpc/polled_stream.h"

#include <future>
#include <list>
#include <stdexcept>
#include <thread>

#include "client/client.h"
#include "common/grpc/route.h"
#include "gtest/gtest.h"
#include "tests/unit/client/scripted_broker.h"

namespace penstock::polling_test {
namespace {

using testing::ScriptedBroker;

ChannelOptions OptionsFor(const ScriptedBroker& broker) {
  ChannelOptions options;
  options.broker = broker.address();
  return options;
}

// A stream that pauses after each response. The constructor exchanges the first message.
struct PausingOwner final : PolledStream::Handler {
  explicit PausingOwner(const ScriptedBroker& broker, absl::Duration max_unattended = absl::InfiniteDuration())
      : way(Route::Open(OptionsFor(broker)).value()->Current().way), rpc(mu, *this, response, max_unattended) {
    MutexLock lock(mu);
    const absl::Status started = rpc.Start(*way, "/penstock.v1.TaskService/EnqueueStream", context);
    EXPECT_EQ(started, absl::OkStatus());
    Write();
    AwaitResponses(1);
  }
  ~PausingOwner() { context.TryCancel(); }

  void Write() {
    if (writes++ == 0) rpc.Write(request);
  }
  void AwaitResponses(size_t count) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    while (readers.size() < count) changed.Wait(mu);
  }
  void OnInitialMetadata() override {}
  void OnRead() override {
    readers.push_back(std::this_thread::get_id());
    rpc.Pause();
    changed.SignalAll();
  }
  void OnWriteDone(bool ok) override {
    if (--writes > 0 && ok) rpc.Write(request);
  }
  void OnDone(const grpc::Status& status) override { code = status.error_code(); }

  Mutex mu;
  CondVar changed;
  int writes = 0;
  std::vector<std::thread::id> readers;
  grpc::StatusCode code = grpc::StatusCode::OK;
  v1::EnqueueStreamRequest request;
  v1::EnqueueStreamResponse response;
  grpc::ClientContext context;
  std::shared_ptr<Way> way;
  PolledStream rpc;
};

TEST(PolledStreamTest, CallerReadsUntilResume) {
  const ScriptedBroker broker;
  PausingOwner owner(broker);
  MutexLock lock(owner.mu);
  owner.Write();
  ASSERT_TRUE(owner.rpc.Poll());
  EXPECT_EQ(owner.readers.at(1), std::this_thread::get_id());
  const std::jthread other([&] {
    MutexLock other_lock(owner.mu);
    owner.Write();
    owner.rpc.Resume();
  });
  EXPECT_FALSE(owner.rpc.Poll());
  owner.AwaitResponses(3);
  EXPECT_NE(owner.readers.at(2), std::this_thread::get_id());
}

TEST(PolledStreamTest, UnattendedStreamResumes) {
  const ScriptedBroker broker;
  PausingOwner owner(broker, absl::Milliseconds(1));
  MutexLock lock(owner.mu);
  owner.Write();
  owner.AwaitResponses(2);
  EXPECT_EQ(owner.readers.at(1), owner.readers.at(0));
}

TEST(PolledStreamTest, CatchUpFindsTheEndOfAPausedStream) {
  ScriptedBroker broker;
  broker.on_stream = [](ScriptedBroker::Stream* stream) {
    v1::EnqueueStreamRequest frame;
    stream->Read(&frame);
    stream->Write(ScriptedBroker::Accept(frame));
    stream->Read(&frame);
    return grpc::Status(grpc::StatusCode::UNAUTHENTICATED, "expired");
  };
  PausingOwner owner(broker);
  MutexLock lock(owner.mu);
  owner.Write();
  while (!owner.rpc.CatchUp()) std::this_thread::yield();
  EXPECT_EQ(owner.code, grpc::StatusCode::UNAUTHENTICATED);
  EXPECT_FALSE(owner.rpc.paused());
}

TEST(PolledStreamTest, ManyStreamsShareThreadsAndDoNotPause) {
  const ScriptedBroker broker;
  std::list<PausingOwner> owners;
  for (int i = 0; i < 8; ++i) owners.emplace_back(broker);
  PausingOwner& last = owners.back();
  {
    MutexLock lock(last.mu);
    last.Write();
    ASSERT_FALSE(last.rpc.Poll());
    last.AwaitResponses(2);
  }
  last.context.TryCancel();
  last.rpc.Shutdown();
  EXPECT_EQ(last.code, grpc::StatusCode::CANCELLED);
}

// The broker responds to a task of type "held" only after its response to the next task.
class PollingCallerTest : public ::testing::Test {
 protected:
  PollingCallerTest() {
    broker_.on_stream = [this](ScriptedBroker::Stream* stream) {
      for (v1::EnqueueStreamRequest frame, next; stream->Read(&frame);) {
        if (frame.tasks(0).type() == "held") {
          held_.set_value();
          if (!stream->Read(&next)) break;
          stream->Write(ScriptedBroker::Accept(next));
        }
        if (frame.tasks(0).type() == "cut" && !cut_.exchange(true)) break;
        stream->Write(ScriptedBroker::Accept(frame));
      }
      return grpc::Status::OK;
    };
  }
  // After one blocking call, this thread reads the response of the next itself.
  absl::Status EnqueueWhilePolling(const std::string& type, const EnqueueOptions& options = {}) {
    EXPECT_TRUE(client_->Enqueue("q", "t", "").ok());
    return client_->Enqueue("q", type, "", options).status();
  }

  std::promise<void> held_;
  std::atomic<bool> cut_ = false;
  ScriptedBroker broker_;
  std::unique_ptr<Client> client_ =
      Client::Connect({.broker = broker_.address(), .close_timeout = absl::ZeroDuration()}).value();
};

TEST_F(PollingCallerTest, TimesOut) {
  EnqueueOptions options;
  options.timeout = absl::Milliseconds(1);
  EXPECT_EQ(EnqueueWhilePolling("held", options).code(), absl::StatusCode::kDeadlineExceeded);
}

TEST_F(PollingCallerTest, RetriesOnANewStream) { EXPECT_EQ(EnqueueWhilePolling("cut"), absl::OkStatus()); }

TEST_F(PollingCallerTest, IsCancelledByTheDestructor) {
  const std::jthread other([&] {
    held_.get_future().wait();
    client_.reset();
  });
  EXPECT_EQ(EnqueueWhilePolling("held").code(), absl::StatusCode::kCancelled);
}

TEST_F(PollingCallerTest, RunsNoCallbackOfAnotherCall) {
  std::promise<std::thread::id> callback_thread;
  const std::jthread other([&] {
    held_.get_future().wait();
    client_->EnqueueAsync({"q", "t", "", {}},
                          [&](const auto&) { callback_thread.set_value(std::this_thread::get_id()); });
  });
  EXPECT_EQ(EnqueueWhilePolling("held"), absl::OkStatus());
  EXPECT_NE(callback_thread.get_future().get(), std::this_thread::get_id());
}

TEST_F(PollingCallerTest, ContinuesAfterACallbackThrows) {
  client_->EnqueueAsync({"q", "t", "", {}}, [](const auto&) { throw std::runtime_error("broken"); });
  EXPECT_EQ(EnqueueWhilePolling("t"), absl::OkStatus());
}

}  // namespace
}  // namespace penstock::polling_test
