#include "broker/monitoring/http_server.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/tcp_client.h"

namespace penstock::broker {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

// As much as the server takes of one without an answer; more, and the client would be reset while it sends.
constexpr size_t kEndlessHead = 20'000;

class SetHealth {
 public:
  Health GetHealth() const {
    MutexLock lock(mu_);
    return health_;
  }
  void Set(Health health) {
    MutexLock lock(mu_);
    health_ = std::move(health);
  }

 private:
  mutable Mutex mu_;
  Health health_ ABSL_GUARDED_BY(mu_);
};

// A connection that says only what a test lets it say.
class RawConnection {
 public:
  explicit RawConnection(int port, const std::string& from = "127.0.0.1") : fd_(testing::ConnectTo(port, from)) {}
  ~RawConnection() {
    if (fd_ >= 0) close(fd_);
  }
  RawConnection(RawConnection&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}

  // False: the server has closed it.
  bool Send(std::string_view text) const {
    return send(fd_, text.data(), text.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(text.size());
  }
  // Everything until the server closes the connection.
  std::string ReadToEnd() const { return testing::ReadAll(fd_); }

 private:
  int fd_;
};

class HttpServerTest : public ::testing::Test {
 protected:
  void StartServer(HttpOptions options = {}) {
    options.address = "127.0.0.1:0";
    auto server = HttpServer::Start(
        options, [this] { return health_.GetHealth(); }, metrics_);
    ASSERT_TRUE(server.ok()) << server.status();
    server_ = *std::move(server);
  }
  // The whole answer to these bytes, after which the connection is to end.
  std::string Ask(std::string_view request) const {
    const RawConnection connection(server_->port());
    connection.Send(request);
    return connection.ReadToEnd();
  }
  std::string Get(const std::string& path) const { return testing::HttpGet(server_->port(), path); }

  SetHealth health_;
  std::function<std::string()> metrics_ = [] { return "penstock_build_info 1\n"; };
  std::unique_ptr<HttpServer> server_;
};

// An answer with this status and this text behind its head.
auto Says(int status, const std::string& body) {
  return AllOf(StartsWith("HTTP/1.1 " + std::to_string(status) + " "), ::testing::EndsWith("\r\n\r\n" + body));
}

const auto kAllowed = HasSubstr("\r\nAllow: GET, HEAD, OPTIONS\r\n");

TEST_F(HttpServerTest, MetricsAreServedAsPrometheusText) {
  StartServer();
  const std::string answer = Get("/metrics?of=all");
  EXPECT_THAT(answer, StartsWith("HTTP/1.1 200 OK\r\n"));
  EXPECT_THAT(answer, HasSubstr("\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n"));
  EXPECT_THAT(answer, ::testing::EndsWith("\r\n\r\npenstock_build_info 1\n"));
}

TEST_F(HttpServerTest, ProbesFollowHealthAndSayWhy) {
  StartServer();
  EXPECT_THAT(Get("/healthz"), Says(200, "live\n"));
  EXPECT_THAT(Get("/readyz"), Says(200, "ready\n"));
  health_.Set({.live = true, .ready = false, .reason = "the disk is full"});
  EXPECT_THAT(Get("/healthz"), Says(200, "live\n"));
  EXPECT_THAT(Get("/readyz"), Says(503, "not ready: the disk is full\n"));
  health_.Set({.live = false, .ready = true, .reason = "the engine is stuck"});
  EXPECT_THAT(Get("/healthz"), Says(503, "not live: the engine is stuck\n"));
  EXPECT_THAT(Get("/readyz"), Says(503, "not ready: the engine is stuck\n"));
}

TEST_F(HttpServerTest, RootNamesThePathsAndOthersAreNotFound) {
  StartServer();
  EXPECT_THAT(Get("/"), AllOf(HasSubstr("\r\n\r\npenstock-broker "),
                              HasSubstr("/metrics /healthz /readyz /servingz /leaderz\n")));
  EXPECT_THAT(Get("/nothing"), Says(404, "404: see /\n"));
}

TEST_F(HttpServerTest, AConnectionEndsWithItsAnswer) {
  StartServer();
  const std::string request = "GET /healthz HTTP/1.1\r\nHost: x\r\n";
  EXPECT_THAT(Ask(request + "\r\n" + request + "\r\n"), AllOf(Says(200, "live\n"), HasSubstr("Connection: close\r\n")));
  EXPECT_THAT(Ask(request + "Content-Length: 2\r\n\r\nxy"), Says(200, "live\n")) << "what it brings does not matter";
}

TEST_F(HttpServerTest, ARequestMayComeInPieces) {
  StartServer();
  const RawConnection connection(server_->port());
  for (const char byte : std::string("GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")) {
    ASSERT_TRUE(connection.Send({&byte, 1}));
  }
  EXPECT_THAT(connection.ReadToEnd(), Says(200, "live\n"));
}

TEST_F(HttpServerTest, HeadHasNoBody) {
  StartServer();
  const std::string answer = Ask("HEAD /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
  EXPECT_THAT(answer, AllOf(Says(200, ""), HasSubstr("\r\nContent-Length: 5\r\n")));
}

TEST_F(HttpServerTest, WhatIsNoRequestForItIsRefused) {
  StartServer();
  EXPECT_EQ(Ask("nonsense\r\n\r\n"), "") << "not HTTP at all: the connection is shut";
  EXPECT_THAT(Ask("GET / HTTP/1.1\r\nno field\r\n\r\n"), StartsWith("HTTP/1.1 400 "));
  EXPECT_THAT(Ask("DELETE / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"),
              AllOf(Says(405, "405: allowed methods: GET, HEAD, OPTIONS\n"), kAllowed));
}

TEST_F(HttpServerTest, ProbesMayAskByOptions) {
  StartServer();
  const auto options = [&](const std::string& path) { return Ask("OPTIONS " + path + " HTTP/1.0\r\n\r\n"); };
  EXPECT_THAT(options("/"), AllOf(HasSubstr(" 200 "), kAllowed, HasSubstr("penstock-broker "))) << "as HAProxy does";
  EXPECT_THAT(options("*"), AllOf(HasSubstr(" 200 "), kAllowed, ::testing::EndsWith("\r\n\r\n")));
  EXPECT_THAT(options("/metrics"), AllOf(HasSubstr(" 200 "), kAllowed, ::testing::EndsWith("\r\n\r\n")));
  EXPECT_THAT(options("/readyz"), AllOf(HasSubstr(" 200 "), kAllowed));
  EXPECT_THAT(options("/nothing"), AllOf(HasSubstr(" 404 "), kAllowed));
  health_.Set({.live = true, .ready = false, .reason = "the disk is full"});
  EXPECT_THAT(options("/readyz"), AllOf(HasSubstr(" 503 "), HasSubstr("the disk is full")));
  EXPECT_THAT(Ask("HEAD /readyz HTTP/1.0\r\n\r\n"), HasSubstr(" 503 "));
}

TEST_F(HttpServerTest, BodiesAndEndlessHeadsAreRefused) {
  StartServer();
  EXPECT_THAT(Ask("POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n"),
              AllOf(Says(405, "405: allowed methods: GET, HEAD, OPTIONS\n"), kAllowed));
  EXPECT_THAT(Ask("GET / HTTP/1.1\r\nHost: x\r\nX: " + std::string(kEndlessHead, 'x')), StartsWith("HTTP/1.1 4"));
}

TEST_F(HttpServerTest, SilentClientsLoseTheirConnections) {
  StartServer({.idle_time = absl::Seconds(1)});
  const RawConnection silent(server_->port());
  const RawConnection begun(server_->port());
  begun.Send("GET /healthz HTTP/1.1\r\nX-");
  EXPECT_EQ(silent.ReadToEnd(), "");
  EXPECT_EQ(begun.ReadToEnd(), "");
}

TEST_F(HttpServerTest, ProbesAndScrapesAreAnsweredBesideAnyNumberOfSilentAndSlowClients) {
  StartServer({.connections_max = 4, .idle_time = absl::Hours(1)});
  std::vector<RawConnection> others;
  for (int i = 0; i < 100; ++i) {
    others.emplace_back(server_->port());
    others.back().Send(i % 3 == 0 ? "" : i % 3 == 1 ? "GET /met" : "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n");
    ASSERT_THAT(Get("/healthz"), Says(200, "live\n"));
    ASSERT_THAT(Get("/metrics"), HasSubstr("penstock_build_info"));
  }
}

TEST_F(HttpServerTest, TheAddressThatHasMostConnectionsGivesWay) {
  StartServer({.connections_max = 4, .idle_time = absl::Hours(1)});
  const RawConnection slow(server_->port());
  slow.Send("GET /healthz HT");
  std::vector<RawConnection> others;
  for (int i = 0; i < 100; ++i) others.emplace_back(server_->port(), "127.0.0.2");
  for (int i = 0; i < 97; ++i) EXPECT_EQ(others[static_cast<size_t>(i)].ReadToEnd(), "");
  slow.Send("TP/1.0\r\n\r\n");
  EXPECT_THAT(slow.ReadToEnd(), Says(200, "live\n"));
}

// Where select() ends.
TEST_F(HttpServerTest, ProbesAreAnsweredWhereThousandsOfFilesAreOpen) {
  StartServer();
  rlimit files{};
  getrlimit(RLIMIT_NOFILE, &files);
  if (files.rlim_max < 1'200) GTEST_SKIP() << "1,200 files may not be opened here";
  const rlimit before = files;
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  std::vector<int> opened;
  while (opened.empty() || opened.back() < 1'100) opened.push_back(open("/dev/null", O_RDONLY | O_CLOEXEC));
  EXPECT_THAT(Get("/healthz"), Says(200, "live\n"));
  for (int fd : opened) close(fd);
  setrlimit(RLIMIT_NOFILE, &before);
}

TEST_F(HttpServerTest, ItsEndEndsOpenConnections) {
  StartServer({.connections_max = 2, .idle_time = absl::Hours(1)});
  const RawConnection silent(server_->port());
  const RawConnection begun(server_->port());
  begun.Send("GET /");
  server_.reset();
  EXPECT_EQ(silent.ReadToEnd(), "");
  EXPECT_EQ(begun.ReadToEnd(), "");
}

TEST_F(HttpServerTest, TakenPortAndBadAddressAreNamed) {
  StartServer();
  const std::string taken = "127.0.0.1:" + std::to_string(server_->port());
  const absl::Status status = HttpServer::Start({.address = taken}, {}, {}).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kUnavailable);
  EXPECT_THAT(std::string(status.message()), AllOf(HasSubstr(taken), HasSubstr("Address already in use")));
  EXPECT_TRUE(absl::IsInvalidArgument(HttpServer::Start({.address = "nonsense"}, {}, {}).status()));
}

TEST_F(HttpServerTest, ManyClientsAreAnsweredAtATime) {
  StartServer();
  std::vector<std::thread> threads;
  std::vector<int> answered(8);
  for (int& count : answered) {
    threads.emplace_back([this, &count] {
      for (int i = 0; i < 20; ++i) count += Get("/metrics").starts_with("HTTP/1.1 200 ") ? 1 : 0;
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_THAT(answered, ::testing::Each(20));
}

TEST_F(HttpServerTest, OneTextAnswersAllWhoAskedBeforeItWasBegun) {
  Mutex mu;
  CondVar changed;
  int begun = 0, may_end = 0;
  metrics_ = [&] {
    MutexLock lock(mu);
    const int number = ++begun;
    changed.SignalAll();
    while (may_end < number) changed.Wait(mu);
    return std::to_string(number);
  };
  const auto let = [&](int number) {
    MutexLock lock(mu);
    may_end = number;
    changed.SignalAll();
  };
  StartServer();
  const std::string scrape = "GET /metrics HTTP/1.0\r\n\r\n";
  const RawConnection first(server_->port());
  first.Send(scrape);
  {
    MutexLock lock(mu);
    while (begun < 1) changed.Wait(mu);
  }
  // What is being made may not have what is true now.
  const RawConnection second(server_->port()), third(server_->port());
  second.Send(scrape);
  third.Send(scrape);
  // The server has read both: it takes what came before the first of these in one turn at the latest.
  for (int i = 0; i < 2; ++i) EXPECT_THAT(Get("/healthz"), Says(200, "live\n"));
  let(1);
  EXPECT_THAT(first.ReadToEnd(), Says(200, "1"));
  let(2);
  EXPECT_THAT(second.ReadToEnd(), Says(200, "2"));
  EXPECT_THAT(third.ReadToEnd(), Says(200, "2"));
}

}  // namespace
}  // namespace penstock::broker
