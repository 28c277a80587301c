#include "broker/web/server/web_connection.h"

#include <microhttpd.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "broker/web/server/web_tls.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "common/peer.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr size_t kSmallBodyBytes = 64 << 10;
constexpr size_t kStreamPartBytes = 16 << 10;
constexpr size_t kDownloadPartBytes = 64 << 10;

template <class Visit>
void ForEachValue(MHD_Connection* connection, MHD_ValueKind kind, Visit visit) {
  const auto call = [](void* context, MHD_ValueKind, const char* key, size_t key_size, const char* value, size_t size) {
    (*static_cast<Visit*>(context))(std::string(key, key_size), value == nullptr ? "" : std::string(value, size));
    return MHD_YES;
  };
  MHD_get_connection_values_n(connection, kind, call, &visit);
}

void* TlsSessionOf(MHD_Connection* connection) {
  return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
}

// Some clients, such as Python's asyncio, send close_notify and keep the socket open until the server replies. TLS 1.3
// hides the type of a record, but an alert has a fixed size: two bytes, the type, and a tag of 16 bytes.
bool NextTlsRecordIsAlert(int socket) {
  constexpr uint8_t kAlertType = 21;
  constexpr uint8_t kHiddenAlertBytes = 19;
  uint8_t header[5];  // type, version, length
  if (recv(socket, header, sizeof(header), MSG_PEEK | MSG_DONTWAIT) != static_cast<ssize_t>(sizeof(header)))
    return false;
  return header[0] == kAlertType || (header[3] == 0 && header[4] == kHiddenAlertBytes);
}

}  // namespace

// It may outlive its connection, and is destroyed by whichever thread holds it last.
class WebConnection::Current final : public Exchange {
 public:
  enum class Stage { kReading, kHandled, kAnswered, kStreaming, kStreamEnded };
  // Of a streamed request body.
  enum class BodyStage { kNone, kNotBegun, kArriving };

  explicit Current(WebConnection* its_connection)
      : connection(its_connection), loop_(connection->port_.loop), socket_(connection->fd_) {}

  // The copy keeps the loop alive if the work drops the last reference to this exchange.
  bool Post(std::function<void()> work) override { return std::shared_ptr(loop_)->Post(std::move(work)); }
  void Defer(std::function<void()> work) override {
    connection == nullptr ? work() : connection->port_.deferred.push_back(std::move(work));
  }
  void After(absl::Duration time, std::function<void()> work) override {
    if (connection == nullptr) return;
    std::erase_if(timers_, [this](const EventLoop::Timer& timer) { return !loop_->IsPending(timer); });
    timers_.push_back(loop_->After(time, std::move(work)));
  }
  void OnGone(std::function<void()> gone) override {
    if (connection == nullptr) {
      if (!answered_) Soon(gone);
      return;
    }
    // The library does not look at a connection that waits.
    if (gone_.empty()) {
      loop_->Unwatch(connection->fd_);
      loop_->Watch(connection->fd_, EPOLLIN | EPOLLRDHUP | EPOLLET, [this] {
        if (!gone_.empty() && HasDisconnected()) OnHangUp();
      });
    }
    gone_.push_back(std::move(gone));
  }
  bool HasDisconnected() const override {
    MutexLock lock(socket_mu_);
    pollfd watched = {.fd = socket_, .events = POLLRDHUP, .revents = 0};
    return socket_ < 0 || poll(&watched, 1, 0) > 0 || (request.tls && NextTlsRecordIsAlert(socket_));
  }

  void ReadBody(BodyReader its_reader) override {
    if (connection == nullptr) return Soon([on_end = std::move(its_reader.on_end)] { on_end(false); });
    reader = std::move(its_reader);
    // The library misses a FIN that arrives together with data, because it stops reading after a short read.
    loop_->Watch(connection->fd_, EPOLLRDHUP | EPOLLET, [this] {
      if (stage == Stage::kHandled) connection->Cut();
    });
    connection->Resume();
  }
  void ResumeBody() override {
    if (connection == nullptr || body_stage != BodyStage::kArriving || !connection->suspended_) return;
    connection->Allow(connection->port_.options.body_time_max);
    connection->Resume();
  }

  void Answer(int its_status, std::string body) override {
    if (connection == nullptr || stage != Stage::kHandled) return;
    stage = Stage::kAnswered;
    status = its_status;
    out = std::move(body);
    if (!connection->Hold(out.size())) {
      status = MHD_HTTP_SERVICE_UNAVAILABLE;
      headers = {{"Content-Type", "text/plain; charset=utf-8"}, {"Cache-Control", "no-store"}, {"Retry-After", "1"}};
      out = "too many large responses are in flight; retry later\n";
    }
    connection->Allow(connection->port_.options.idle_time_max);
    if (body_stage == BodyStage::kArriving) connection->SendAnswerDuringBody();
    connection->Resume();
  }
  void SetStreamHead(int its_status, uint64_t length) override {
    status = its_status;
    stream_length = length;
  }
  void Write(std::string part, std::function<void(bool ok)> its_written) override {
    if (Append(part, Stage::kStreaming)) {
      written = std::move(its_written);
    } else {
      Soon([its_written = std::move(its_written)] { its_written(false); });
    }
  }
  void WriteLast(std::string part) override { Append(part, Stage::kStreamEnded); }

  void TellWritten(bool ok) {
    if (written != nullptr) Soon([told = std::exchange(written, nullptr), ok] { told(ok); });
  }
  // Lets go of all that may own this.
  void Leave(bool answered) {
    answered_ = answered;
    {
      MutexLock lock(socket_mu_);
      socket_ = -1;
    }
    loop_->Unwatch(std::exchange(connection, nullptr)->fd_);
    for (const EventLoop::Timer& timer : timers_) loop_->Cancel(timer);
    TellWritten(false);
    if (reader.on_end != nullptr) {
      Soon([left = std::exchange(reader, {}), unanswered = stage == Stage::kHandled] {
        if (unanswered) left.on_end(false);
      });
    }
    for (const std::function<void()>& gone : std::exchange(gone_, {})) {
      if (!answered) Soon(gone);
    }
    request.body = std::string();
    std::string().swap(out);
    reservation = nullptr;
  }

  WebConnection* connection;  // null: the exchange is over
  Stage stage = Stage::kReading;
  size_t body_bytes = 0;  // that have come, kept or not
  BodyStage body_stage = BodyStage::kNone;
  BodyReader reader;
  int status = MHD_HTTP_OK;
  uint64_t stream_length = MHD_SIZE_UNKNOWN;
  std::string out;  // that the library has not taken yet, from `taken` on
  size_t taken = 0;
  std::function<void(bool ok)> written;

 private:
  // Tells at once, so that a poll is withdrawn before the server reads a later request that could complete it.
  void OnHangUp() {
    connection->Cut();
    for (const std::function<void()>& gone : std::exchange(gone_, {})) gone();
  }
  // Not within a call of the library's, unless the server has stopped.
  void Soon(const std::function<void()>& work) {
    if (!Post(work)) work();
  }
  bool Append(const std::string& part, Stage next) {
    if (connection == nullptr || (stage != Stage::kHandled && stage != Stage::kStreaming)) return false;
    if (stream_length != MHD_SIZE_UNKNOWN) {
      // A download cannot refuse a part, so the API's budget bounds its memory instead of buffer_bytes_max.
      connection->Allow(connection->port_.options.idle_time_max);
    } else if (!connection->Hold(out.size() + part.size())) {
      connection->Cut();
      return false;
    }
    stage = next;
    out += part;
    connection->Resume();
    return true;
  }

  const std::shared_ptr<EventLoop> loop_;
  mutable Mutex socket_mu_;
  int socket_ ABSL_GUARDED_BY(socket_mu_);  // -1 before the library can close it
  std::vector<EventLoop::Timer> timers_;
  std::vector<std::function<void()>> gone_;
  bool answered_ = false;
};

WebConnection::WebConnection(WebPort& port, MHD_Connection* connection, WebTls* tls)
    : port_(port),
      connection_(connection),
      fd_(MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd) {
  sockaddr_storage address{};
  socklen_t size = sizeof(address);
  getpeername(fd_, reinterpret_cast<sockaddr*>(&address), &size);
  peer_ = Peer::From(address);
  address_ = peer_.HostText();
  Allow(port_.options.handshake_time_max);
  if (tls == nullptr) return;
  credentials_ = tls->SetUp(TlsSessionOf(connection_));
  if (credentials_ == nullptr) Cut();
}

WebConnection::~WebConnection() {
  OnCompleted(false);
  port_.loop->Cancel(limit_);
}

void WebConnection::Allow(absl::Duration time) {
  deadline_ = ElapsedNow() + time;
  if (deadline_ >= limit_.first) return;
  port_.loop->Cancel(limit_);
  limit_ = port_.loop->After(time, [this] { OnLimitTimer(); });
}

void WebConnection::OnLimitTimer() {
  limit_ = {absl::InfiniteDuration(), 0};
  const absl::Duration left = deadline_ - ElapsedNow();
  left > absl::ZeroDuration() ? Allow(left) : Cut();
}

bool WebConnection::Hold(size_t bytes) {
  port_.buffer_bytes -= std::exchange(held_, 0);
  if (bytes <= kSmallBodyBytes) return true;
  if (port_.buffer_bytes + bytes > port_.options.buffer_bytes_max) return false;
  held_ = bytes;
  port_.buffer_bytes += bytes;
  return true;
}

void WebConnection::Suspend() {
  suspended_ = true;
  MHD_suspend_connection(connection_);
}

void WebConnection::Resume() {
  if (std::exchange(suspended_, false)) MHD_resume_connection(connection_);
}

void WebConnection::Cut() {
  cut_ = true;
  shutdown(fd_, SHUT_RDWR);  // the library closes it
  Resume();
}

bool WebConnection::OnHead(std::string_view method, std::string_view path) {
  if (cut_) return false;
  current_ = std::make_shared<Current>(this);
  ++port_.exchanges;
  HttpRequest& request = current_->request;
  request.method = method;
  request.path = path;
  request.headers.reserve(16);
  ForEachValue(connection_, MHD_HEADER_KIND, [&request](std::string name, std::string value) {
    absl::AsciiStrToLower(&name);
    request.headers.emplace_back(std::move(name), std::move(value));
  });
  if (port_.options.raw_target) {
    request.target = std::exchange(target_, {});
  } else {
    ForEachValue(connection_, MHD_GET_ARGUMENT_KIND, [&request](const std::string& name, std::string value) {
      request.query.emplace(name, std::move(value));
    });
  }
  request.address = address_;
  request.peer = peer_;
  request.tls = credentials_ != nullptr;
  if (request.tls) request.certificate_names = WebTls::NamesOfClient(TlsSessionOf(connection_));
  if (port_.streams_body != nullptr && port_.streams_body(request)) {
    current_->stage = Current::Stage::kHandled;
    current_->body_stage = Current::BodyStage::kNotBegun;
    deadline_ = absl::InfiniteDuration();
    port_.handler(current_);
    return BeginStreamedBody();
  }
  Allow(port_.options.body_time_max);
  uint64_t length = 0;
  const size_t limit = port_.options.body_bytes_max;
  if (!absl::SimpleAtoi(ToAbsl(request.Header("content-length")), &length) || length <= limit) return true;
  return RejectLargeBody(/*may_be_sending=*/request.Header("expect").empty());
}

bool WebConnection::RejectLargeBody(bool may_be_sending) {
  current_->request.body_state = HttpRequest::Body::kTooLarge;
  current_->request.body = std::string();
  Hold(0);
  // The library cannot wait for an answer while a body is to come, and no handler needs time for such a request.
  current_->stage = Current::Stage::kHandled;
  port_.handler(current_);
  if (current_->stage == Current::Stage::kHandled) return false;
  if (!may_be_sending) return SendAnswer();
  if (current_->stage != Current::Stage::kAnswered) return false;
  current_->body_stage = Current::BodyStage::kArriving;
  SendAnswerDuringBody();
  return !cut_;
}

// The library sends "100 Continue" unless the connection is suspended or has a response.
bool WebConnection::BeginStreamedBody() {
  if (cut_) return false;
  const bool answered = current_->stage == Current::Stage::kAnswered;
  if (answered && !current_->request.Header("expect").empty()) return SendAnswer();
  if (!answered && current_->reader.on_bytes == nullptr) {
    Suspend();
    return true;
  }
  current_->body_stage = Current::BodyStage::kArriving;
  answered ? SendAnswerDuringBody() : Allow(port_.options.body_time_max);
  return !cut_;
}

bool WebConnection::OnStreamedBody(std::string_view part) {
  if (cut_) return false;
  if (current_->stage == Current::Stage::kAnswered) return true;
  const bool wants_more = current_->reader.on_bytes(part);
  // The library delivers all chunks in its buffer, even after a suspension.
  if (suspended_ || current_->stage == Current::Stage::kAnswered) return true;
  if (wants_more) {
    Allow(port_.options.body_time_max);
  } else {
    deadline_ = absl::InfiniteDuration();
    Suspend();
  }
  return true;
}

bool WebConnection::OnBody(std::string_view part) {
  if (current_->body_stage != Current::BodyStage::kNone) return OnStreamedBody(part);
  HttpRequest& request = current_->request;
  const size_t limit = port_.options.body_bytes_max;
  current_->body_bytes += part.size();
  if (current_->body_bytes > limit) return RejectLargeBody(/*may_be_sending=*/true);
  if (request.body_state == HttpRequest::Body::kWhole && !Hold(current_->body_bytes)) {
    request.body_state = HttpRequest::Body::kNoRoom;
  }
  if (request.body_state == HttpRequest::Body::kWhole) {
    request.body += part;
  } else {
    request.body = std::string();
    Hold(0);
  }
  return true;
}

bool WebConnection::OnWhole() {
  // After a suspension at the head, the library repeats that call.
  if (current_->body_stage == Current::BodyStage::kNotBegun) return BeginStreamedBody();
  if (current_->body_stage == Current::BodyStage::kArriving) {
    if (cut_ || current_->stage == Current::Stage::kAnswered) return false;
    current_->body_stage = Current::BodyStage::kNone;
    deadline_ = absl::InfiniteDuration();
    std::exchange(current_->reader, {}).on_end(true);
  }
  if (!cut_ && current_->stage == Current::Stage::kReading) {
    current_->stage = Current::Stage::kHandled;
    deadline_ = absl::InfiniteDuration();
    port_.handler(current_);
    current_->request.body = std::string();
  }
  if (cut_) return false;
  if (current_->stage != Current::Stage::kHandled) return SendAnswer();
  Suspend();
  return true;
}

void WebConnection::CountResponse() {
  MutexLock lock(port_.metrics_mu);
  ++port_.metrics.responses[{current_->route, current_->status}];
}

// The library cannot respond while it reads a body, so this bypasses it. The rest of the body is then discarded for up
// to body_time_max, because many clients read the response only after they have sent everything.
void WebConnection::SendAnswerDuringBody() {
  CountResponse();
  std::string text =
      fmt::format("HTTP/1.1 {} {}\r\nConnection: close\r\nContent-Length: {}\r\n", current_->status,
                  MHD_get_reason_phrase_for(static_cast<unsigned int>(current_->status)), current_->out.size());
  for (const auto& [name, value] : current_->headers) {
    if (value.find_first_of("\r\n") == std::string::npos) text += fmt::format("{}: {}\r\n", name, value);
  }
  text.append("\r\n").append(current_->out);
  const bool sent = current_->request.tls ? WebTls::Send(TlsSessionOf(connection_), text)
                                          : send(fd_, text.data(), text.size(), MSG_DONTWAIT | MSG_NOSIGNAL) ==
                                                static_cast<ssize_t>(text.size());
  sent ? Allow(port_.options.body_time_max) : Cut();
}

bool WebConnection::SendAnswer() {
  CountResponse();
  MHD_Response* response = nullptr;
  if (current_->stage == Current::Stage::kAnswered) {
    auto* const body = new std::string(std::move(current_->out));
    response = MHD_create_response_from_buffer_with_free_callback_cls(
        body->size(), body->data(), [](void* kept) { delete static_cast<std::string*>(kept); }, body);
    if (response == nullptr) delete body;
  } else {
    const auto read = [](void* self, uint64_t, char* out, size_t size) {
      return static_cast<WebConnection*>(self)->ReadStream(out, size);
    };
    const uint64_t length = current_->stream_length;
    const size_t part_bytes = length == MHD_SIZE_UNKNOWN ? kStreamPartBytes : kDownloadPartBytes;
    response = MHD_create_response_from_callback(length, part_bytes, read, this, nullptr);
  }
  if (response == nullptr) return false;
  // The library leaves out a header that is empty or would break the head.
  for (const auto& [name, value] : current_->headers) MHD_add_response_header(response, name.c_str(), value.c_str());
  const MHD_Result queued = MHD_queue_response(connection_, static_cast<unsigned int>(current_->status), response);
  MHD_destroy_response(response);
  return queued == MHD_YES;
}

ssize_t WebConnection::ReadStream(char* out, size_t size) {
  if (cut_ || current_ == nullptr) return MHD_CONTENT_READER_END_WITH_ERROR;
  Current& current = *current_;
  size = std::min(size, current.out.size() - current.taken);
  std::memcpy(out, current.out.data() + current.taken, size);
  current.taken += size;
  if (current.taken == current.out.size()) {
    std::string().swap(current.out);  // an assignment would keep the capacity
    current.taken = 0;
    Hold(0);
    current.TellWritten(true);
  }
  if (size > 0) return static_cast<ssize_t>(size);
  if (current.stage == Current::Stage::kStreamEnded) return MHD_CONTENT_READER_END_OF_STREAM;
  Suspend();
  return 0;
}

void WebConnection::OnCompleted(bool answered) {
  if (current_ == nullptr) return;
  std::exchange(current_, nullptr)->Leave(answered);
  --port_.exchanges;
  Hold(0);
  Allow(port_.options.idle_time_max);
}

}  // namespace penstock::broker
