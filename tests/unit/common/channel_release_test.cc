// Releases a channel, or exits, while a stalled server has not yet completed the HTTP/2 handshake.

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "common/grpc/channel.h"
#include "common/grpc/draining_channel.h"
#include "common/grpc/grpc_threads.h"
#include "grpcpp/create_channel.h"
#include "grpcpp/generic/generic_stub.h"
#include "gtest/gtest.h"
#include "tests/support/certificates.h"

namespace penstock {
namespace {

constexpr int kPatienceMillis = 60'000;

bool AwaitReadable(int fd, int millis = kPatienceMillis) {
  pollfd entry = {.fd = fd, .events = POLLIN, .revents = 0};
  return poll(&entry, 1, millis) == 1;
}

// False if the client keeps the connection open.
bool AwaitClose(int connection) {
  std::array<char, 256> discarded{};
  while (AwaitReadable(connection)) {
    if (read(connection, discarded.data(), discarded.size()) <= 0) return true;
  }
  return false;
}

void CompleteHandshake(int connection) {
  constexpr std::array<char, 9> kEmptySettingsFrame = {0, 0, 0, 4};
  // Fails only if the client has already closed the connection.
  send(connection, kEmptySettingsFrame.data(), kEmptySettingsFrame.size(), MSG_NOSIGNAL);
}

class ChannelReleaseTest : public ::testing::Test {
 protected:
  void SetUp() override {
    KeepGrpcCallbacks();  // Its threads read all sockets, as in a broker or a worker.
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    ASSERT_EQ(bind(listener_, reinterpret_cast<sockaddr*>(&address), size), 0);
    ASSERT_EQ(listen(listener_, 8), 0);
    ASSERT_EQ(getsockname(listener_, reinterpret_cast<sockaddr*>(&address), &size), 0);
    address_ = "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
  }

  void Connect(ChannelOptions options = {}) {
    options.broker = address_;
    options.connect_timeout = absl::Seconds(1);
    options.reconnect_max = absl::Milliseconds(100);
    const auto maker = ChannelMaker::Open(options);
    ASSERT_TRUE(maker.ok()) << maker.status();
    channel_ = (*maker)->Make();
    channel_->GetState(/*try_to_connect=*/true);
  }

  void TearDown() override {
    for (const int connection : connections_) close(connection);
    close(listener_);
  }

  // Returns the next connection once the client has started its handshake.
  int Accept() {
    EXPECT_TRUE(AwaitReadable(listener_));
    connections_.push_back(accept(listener_, nullptr, nullptr));
    EXPECT_TRUE(AwaitReadable(connections_.back()));
    return connections_.back();
  }

  bool HasPendingConnection() const { return AwaitReadable(listener_, 0); }

  std::string address_;
  std::shared_ptr<grpc::Channel> channel_;

 private:
  const int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  std::vector<int> connections_;
};

TEST_F(ChannelReleaseTest, ClosesAFirstAttemptThatSucceedsLater) {
  Connect();
  const int connection = Accept();
  channel_.reset();
  CompleteHandshake(connection);
  EXPECT_TRUE(AwaitClose(connection));
}

TEST_F(ChannelReleaseTest, ClosesARepeatedAttemptThatSucceedsLater) {
  Connect();
  ASSERT_TRUE(AwaitClose(Accept()));
  const int connection = Accept();
  channel_.reset();
  CompleteHandshake(connection);
  EXPECT_TRUE(AwaitClose(connection));
}

TEST_F(ChannelReleaseTest, KeepsConnectingForACallInFlight) {
  Connect();
  grpc::CompletionQueue queue;
  grpc::ClientContext context;
  context.set_wait_for_ready(true);
  const auto call = grpc::GenericStub(channel_).PrepareCall(&context, "/waiting", &queue);
  call->StartCall(nullptr);
  channel_.reset();
  for (int attempt = 0; attempt < 3; ++attempt) EXPECT_TRUE(AwaitClose(Accept()));

  context.TryCancel();
  void* tag = nullptr;
  bool ok = false;
  EXPECT_TRUE(queue.Next(&tag, &ok));
}

TEST_F(ChannelReleaseTest, StopsConnectingAndFreesTheChannel) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 2'000);
  const auto freed = std::make_shared<absl::Notification>();
  channel_ = CreateDrainingChannel(arguments, absl::Seconds(3), [&](const auto& all) {
    const auto channel = grpc::CreateCustomChannel(address_, grpc::InsecureChannelCredentials(), all);
    return std::shared_ptr<grpc::Channel>(channel.get(), [held = channel, freed](grpc::Channel*) mutable {
      held.reset();
      freed->Notify();
    });
  });
  channel_->GetState(/*try_to_connect=*/true);
  const int connection = Accept();
  channel_.reset();
  while (HasPendingConnection()) Accept();  // Attempts from before the release, if this thread was delayed.
  ASSERT_TRUE(freed->WaitForNotificationWithTimeout(absl::Milliseconds(kPatienceMillis)));
  EXPECT_TRUE(AwaitClose(connection));
  EXPECT_FALSE(HasPendingConnection());
}

TEST_F(ChannelReleaseTest, SurvivesTlsHandshakesDuringExit) {
  ::testing::FLAGS_gtest_death_test_style = "threadsafe";  // The child has not used OpenSSL.
  const auto exit_while_connecting = [this] {
    static const auto await_two_handshakes = [this] {
      while (HasPendingConnection()) Accept();
      for (int attempt = 0; attempt < 2; ++attempt) {
        constexpr char kHandshakeRecord = 22;
        char record = 0;
        if (read(Accept(), &record, 1) != 1 || record != kHandshakeRecord) _exit(1);
      }
      _exit(0);
    };
    // Exit handlers run in reverse order, so this one follows any that OpenSSL registers below.
    ASSERT_EQ(std::atexit([] { await_two_handshakes(); }), 0);
    ChannelOptions options;
    options.tls.enabled = true;
    options.tls.authorities.text =
        testing::MakeCertificate("IP:127.0.0.1", absl::Now(), absl::Now() + absl::Hours(1)).certificate;
    Connect(options);
    Accept();
    std::exit(2);
  };
  EXPECT_EXIT(exit_while_connecting(), ::testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace penstock
