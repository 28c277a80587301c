#ifndef PENSTOCK_BROKER_WEB_CONNECT_H_
#define PENSTOCK_BROKER_WEB_CONNECT_H_

// The Connect protocol (connectrpc.com/docs/protocol) for any Protobuf methods: unary calls by POST and, if they have
// no side effects, by GET; server streams; Protobuf and JSON; gzip; deadlines.

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/web/connect_error.h"
#include "broker/web/query_fields.h"
#include "broker/web/server/exchange.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// One call. Any thread; what is said after its end is dropped. Functions that it is given run on the web server's
// thread, and must not block.
class ConnectCall : public std::enable_shared_from_this<ConnectCall> {
 public:
  using MessagePointer = std::shared_ptr<const google::protobuf::Message>;

  // Without its body.
  const HttpRequest& http() const { return exchange_->request; }
  const MessagePointer& request() const { return request_; }
  bool is_json() const { return json_; }
  // Time left until the caller's deadline.
  absl::Duration Patience() const;
  // The caller has left, or its deadline has passed; then it was told so.
  bool IsGone() const { return gone_; }
  bool HasDisconnected() const { return exchange_->HasDisconnected(); }
  void OnGone(std::function<void()> gone);
  // Unless the call is over by then.
  void After(absl::Duration time, std::function<void()> work);

  // Ends a unary call. See Exchange::reservation.
  void Answer(MessagePointer response, std::shared_ptr<void> reservation = nullptr);
  // The next message of a stream, when the one before it is `written`; false: the caller is gone.
  void Write(MessagePointer message, std::function<void(bool ok)> written);
  // Ends a stream; or a unary call, with an error.
  void Finish(ConnectStatus status);

  // To be set before anything is answered; the trailers, before the end.
  HttpHeaders headers;
  HttpHeaders trailers;

 private:
  friend class ConnectHandler;

  // All on the server's thread.
  void Go(absl::Duration timeout);
  void Leave();
  absl::StatusOr<std::string> Encode(const google::protobuf::Message& message) const;
  void SetHeaders();
  void FinishNow(const ConnectStatus& status);

  // Constant once the method has it.
  std::shared_ptr<Exchange> exchange_;
  MessagePointer request_;
  std::function<void(absl::StatusCode)> on_end_;
  bool streams_ = false;
  bool json_ = false;
  absl::Duration deadline_ = absl::InfiniteDuration();

  std::atomic<bool> gone_ = false;
  // Of the server's thread.
  std::vector<std::function<void()>> on_gone_;
  bool begun_ = false;
  bool ended_ = false;
};

struct ConnectMethod {
  const google::protobuf::MethodDescriptor* descriptor = nullptr;
  const google::protobuf::Message* request = nullptr;  // to make requests of
  // On the server's thread. Never called for a method whose requests are a stream.
  std::function<void(const std::shared_ptr<ConnectCall>& call)> serve = nullptr;
  // Optional. Completes the request from HTTP headers before `serve`.
  std::function<absl::Status(const HttpRequest& http, google::protobuf::Message* request)> apply_headers = nullptr;
  // Optional. Called once per call, also if its request is rejected before `serve`.
  std::function<void(absl::StatusCode code)> on_end = nullptr;
};

// Of the web server's thread.
class ConnectHandler {
 public:
  using Admit = std::function<absl::Status(const HttpRequest& request)>;

  // The limit is that of a request as Protobuf's bytes. Whom `admit` refuses costs no unpacking and parsing.
  explicit ConnectHandler(size_t message_bytes_max, Admit admit = nullptr)
      : message_bytes_max_(message_bytes_max), admit_(std::move(admit)) {}
  // What WebServerOptions must allow, so that such a request fits as JSON, too.
  static size_t BodyBytesFor(size_t message_bytes_max) { return 2 * message_bytes_max; }

  size_t message_bytes_max() const { return message_bytes_max_; }

  void Add(ConnectMethod method);
  // `path`: "/package.Service/Method". Answers, now or later, also if there is no such method.
  void Handle(std::string_view path, const std::shared_ptr<Exchange>& exchange) const;

 private:
  absl::Status ReadRequest(const ConnectMethod& method, ConnectCall* call) const;

  const size_t message_bytes_max_;
  const Admit admit_;
  std::map<std::string, ConnectMethod, std::less<>> methods_;
  web::QueryFields query_fields_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_CONNECT_H_
