// The limits of the web server, with times and sizes that a test can reach.

#include "broker/web/server/web_server.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <future>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

using ::testing::HasSubstr;

class WebClient {
 public:
  WebClient(const WebServer& server, const std::string& bytes) {
    const sockaddr_in address = {AF_INET, htons(static_cast<uint16_t>(server.port())), {htonl(INADDR_LOOPBACK)}, {}};
    EXPECT_EQ(connect(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof(address)), 0);
    send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  }
  ~WebClient() { close(fd_); }

  // Until the server ends the connection.
  std::string ReadAll() const {
    std::string all;
    char part[4'096];
    for (ssize_t size = 0; (size = read(fd_, part, sizeof(part))) > 0;) all.append(part, static_cast<size_t>(size));
    return all;
  }

 private:
  const int fd_ = socket(AF_INET, SOCK_STREAM, 0);
};

std::string PostOf(const std::string& path, size_t bytes) {
  return "POST " + path + " HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: " + std::to_string(bytes) +
         "\r\n\r\n" + std::string(bytes, 'x');
}

TEST(WebServerTest, EachStageOfAConnectionHasItsTime) {
  const auto is_cut = [](absl::Duration WebServerOptions::*limit, const std::string& bytes) {
    WebServerOptions options = {
        .handshake_time_max = absl::Hours(1), .body_time_max = absl::Hours(1), .idle_time_max = absl::Hours(1)};
    options.*limit = absl::Milliseconds(20);
    const std::unique_ptr<WebServer> server = WebServer::Open(options).value();
    server->Serve([](const std::shared_ptr<Exchange>& exchange) { exchange->Answer(200, "whole"); });
    return WebClient(*server, bytes).ReadAll();
  };
  EXPECT_EQ(is_cut(&WebServerOptions::handshake_time_max, "GET / HT"), "");
  EXPECT_EQ(is_cut(&WebServerOptions::body_time_max, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nhalf"),
            "");
  // It asks to be kept alive, so only the limit ends it.
  is_cut(&WebServerOptions::idle_time_max, "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
}

TEST(WebServerTest, LargeBodiesShareTheirRoomAndSmallOnesAlwaysHaveSome) {
  constexpr size_t kLarge = 100'000;
  std::promise<std::shared_ptr<Exchange>> held;
  const std::unique_ptr<WebServer> server = WebServer::Open({.buffer_bytes_max = kLarge + 1}).value();
  server->Serve([&](const std::shared_ptr<Exchange>& exchange) {
    const HttpRequest& request = exchange->request;
    if (request.path == "/hold") return held.set_value(exchange);
    exchange->Answer(request.body_state == HttpRequest::Body::kWhole ? 200 : 429,
                     std::string(request.path == "/large" ? kLarge : 1, 'y'));
  });
  const WebClient holder(*server, PostOf("/hold", kLarge));
  const std::shared_ptr<Exchange> exchange = held.get_future().get();
  EXPECT_THAT(WebClient(*server, PostOf("/", kLarge)).ReadAll(), HasSubstr(" 429 "));
  EXPECT_THAT(WebClient(*server, PostOf("/large", 1)).ReadAll(), HasSubstr(" 503 "));
  EXPECT_THAT(WebClient(*server, PostOf("/", 1)).ReadAll(), HasSubstr(" 200 "));
  exchange->Post([exchange] { exchange->Answer(204, ""); });
  EXPECT_THAT(holder.ReadAll(), HasSubstr(" 204 "));
  EXPECT_THAT(WebClient(*server, PostOf("/large", kLarge)).ReadAll(), HasSubstr(" 200 "));
}

TEST(WebServerTest, ADownloadNeedsNoSharedRoom) {
  constexpr size_t kLarge = 100'000;
  const std::unique_ptr<WebServer> server = WebServer::Open({.buffer_bytes_max = 1}).value();
  server->Serve([](const std::shared_ptr<Exchange>& exchange) {
    exchange->SetStreamHead(200, kLarge);
    exchange->WriteLast(std::string(kLarge, 'y'));
  });
  EXPECT_GT(WebClient(*server, PostOf("/", 1)).ReadAll().size(), kLarge);
}

TEST(WebServerTest, AStalledDownloadIsCutOff) {
  constexpr size_t kMoreThanSocketsHold = 32 << 20;
  std::promise<bool> written;
  const std::unique_ptr<WebServer> server = WebServer::Open({.idle_time_max = absl::Milliseconds(20)}).value();
  server->Serve([&written](const std::shared_ptr<Exchange>& exchange) {
    exchange->SetStreamHead(200, kMoreThanSocketsHold + 1);
    exchange->Write(std::string(kMoreThanSocketsHold, 'y'), [&written](bool ok) { written.set_value(ok); });
  });
  const WebClient client(*server, PostOf("/", 1));
  EXPECT_FALSE(written.get_future().get());
}

TEST(WebServerTest, AStopCutsOffWhatIsNotAnsweredAndSaysSo) {
  std::promise<std::shared_ptr<Exchange>> held;
  bool gone = false;
  const std::unique_ptr<WebServer> server = WebServer::Open({}).value();
  server->Serve([&](const std::shared_ptr<Exchange>& exchange) {
    exchange->OnGone([&gone] { gone = true; });
    held.set_value(exchange);
  });
  const WebClient client(*server, PostOf("/", 1));
  const std::shared_ptr<Exchange> exchange = held.get_future().get();
  server->Stop(absl::Milliseconds(1));
  EXPECT_TRUE(gone);
  EXPECT_EQ(client.ReadAll(), "");
  EXPECT_FALSE(exchange->Post([] {}));
}

}  // namespace
}  // namespace penstock::broker
