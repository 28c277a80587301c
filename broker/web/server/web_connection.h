#ifndef PENSTOCK_BROKER_WEB_SERVER_WEB_CONNECTION_H_
#define PENSTOCK_BROKER_WEB_SERVER_WEB_CONNECTION_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "broker/web/server/event_loop.h"
#include "broker/web/server/web_server.h"

struct MHD_Connection;

namespace penstock::broker {

class WebTls;

// What the connections of a web server share. Of its thread.
struct WebPort {
  const WebServerOptions options;
  const std::shared_ptr<EventLoop> loop = std::make_shared<EventLoop>();
  WebServer::Handler handler = nullptr;
  WebServer::StreamsBody streams_body = nullptr;
  size_t buffer_bytes = 0;
  size_t exchanges = 0;                              // under way
  std::vector<std::function<void()>> deferred = {};  // see Exchange::Defer

  mutable Mutex metrics_mu = {};
  web::Metrics metrics ABSL_GUARDED_BY(metrics_mu) = {};
};

// One connection, and the exchange that is under way on it. The library calls it on the server's thread; false ends the
// connection.
class WebConnection {
 public:
  // `tls` null: plain text.
  WebConnection(WebPort& port, MHD_Connection* connection, WebTls* tls);
  ~WebConnection();
  WebConnection(const WebConnection&) = delete;
  WebConnection& operator=(const WebConnection&) = delete;

  void OnTarget(std::string_view target) {
    if (port_.options.raw_target) target_ = target;
  }
  bool OnHead(std::string_view method, std::string_view path);
  bool OnBody(std::string_view part);
  bool OnWhole();
  void OnCompleted(bool answered);
  // Ends it, whatever it does.
  void Cut();

 private:
  class Current;

  // Cuts the connection unless this is called again within the time.
  void Allow(absl::Duration time);
  void OnLimitTimer();
  // Sets what this connection holds of the port's buffers. False: so much is not left, and it holds nothing.
  bool Hold(size_t bytes);
  void Suspend();
  void Resume();
  bool RejectLargeBody(bool may_be_sending);
  bool BeginStreamedBody();
  bool OnStreamedBody(std::string_view part);
  void CountResponse();
  bool SendAnswer();
  void SendAnswerDuringBody();
  ssize_t ReadStream(char* out, size_t size);

  WebPort& port_;
  MHD_Connection* const connection_;
  const int fd_;
  std::shared_ptr<const void> credentials_;  // of its TLS session, which only points to them
  Peer peer_;
  std::string address_;
  std::string target_;
  // Every request moves the deadline several times, so the timer follows only when it fires too early.
  absl::Duration deadline_ = absl::InfiniteDuration();
  EventLoop::Timer limit_ = {absl::InfiniteDuration(), 0};
  size_t held_ = 0;
  bool suspended_ = false;
  bool cut_ = false;
  std::shared_ptr<Current> current_;  // null: between two requests
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_SERVER_WEB_CONNECTION_H_
