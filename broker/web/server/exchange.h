#ifndef PENSTOCK_BROKER_WEB_SERVER_EXCHANGE_H_
#define PENSTOCK_BROKER_WEB_SERVER_EXCHANGE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "common/peer.h"

namespace penstock::broker {

using HttpHeaders = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  std::string method;
  std::string path;    // decoded
  std::string target;  // the path and query as sent; only with WebServerOptions::raw_target
  std::multimap<std::string, std::string> query;
  HttpHeaders headers;  // their names in small letters
  std::string body;
  // Why the body was not kept.
  enum class Body { kWhole, kTooLarge, kNoRoom } body_state = Body::kWhole;
  std::string address;
  bool tls = false;
  std::vector<std::string> certificate_names;  // of a verified certificate
  Peer peer = {};

  // The first of that name. Empty: there is none.
  std::string_view Header(std::string_view name) const {
    for (const auto& [key, value] : headers) {
      if (key == name) return value;
    }
    return {};
  }
  // All headers of that name, joined by `separator`.
  std::string JoinedHeader(std::string_view name, std::string_view separator = ", ") const {
    std::string joined;
    for (const auto& [key, value] : headers) {
      if (key == name) joined.append(joined.empty() ? "" : separator).append(value);
    }
    return joined;
  }
  // A hint that any client can send. It must never grant access.
  bool IsFromDashboard() const { return Header("penstock-client") == "dashboard"; }
};

// Receives a streamed request body.
struct BodyReader {
  // Takes the next bytes. False pauses the body until Exchange::ResumeBody; a few more bytes may still arrive.
  std::function<bool(std::string_view bytes)> on_bytes = nullptr;
  // Called once, unless the response comes first. False: the caller has left before the end of the body.
  std::function<void(bool complete)> on_end = nullptr;
};

// One request and its answer. Except where noted it is used by the web server's thread alone, which must never wait.
// What is said after the answer, or to a caller that is gone, is dropped.
class Exchange {
 public:
  virtual ~Exchange() = default;

  // Any thread: has the server's thread do it. False: the server has stopped.
  virtual bool Post(std::function<void()> work) = 0;
  // Runs `work` once the server has read all requests that are ready. Calls that start back to back share a commit.
  // It must respond through Post.
  virtual void Defer(std::function<void()> work) = 0;
  // Unless the exchange is over by then.
  virtual void After(absl::Duration time, std::function<void()> work) = 0;
  // Called once, soon, if the caller leaves or has left before the answer is whole. From now on it counts as leaving
  // if he closes only his half of the connection.
  virtual void OnGone(std::function<void()> gone) = 0;
  // Any thread. Whether the caller has closed its half of the connection, or the exchange is over. It asks the kernel,
  // so unlike OnGone it does not lag when the server's thread is busy.
  virtual bool HasDisconnected() const = 0;

  // Starts a streamed body (see WebServer::Serve), and permits "100 Continue". Until the body has ended, respond only
  // with Answer, which then closes the connection, and do not call OnGone.
  virtual void ReadBody(BodyReader reader) = 0;
  virtual void ResumeBody() = 0;

  virtual void Answer(int status, std::string body) = 0;
  // Before the first Write: sets the status and Content-Length. A shorter response closes the connection.
  virtual void SetStreamHead(int status, uint64_t length) = 0;
  // An answer of status 200 in parts, each when the one before it is `written`; false: the caller is gone.
  virtual void Write(std::string part, std::function<void(bool ok)> written) = 0;
  virtual void WriteLast(std::string part) = 0;

  // For the answer, before it begins; in place of those of the same name and spelling.
  void SetHeader(std::string name, std::string value) {
    std::erase_if(headers, [&name](const auto& header) { return header.first == name; });
    headers.emplace_back(std::move(name), std::move(value));
  }
  void AnswerText(int status, std::string_view line) {
    SetHeader("Content-Type", "text/plain; charset=utf-8");
    Answer(status, std::string(line) + "\n");
  }

  HttpRequest request;  // but for its body, constant once the server has handed it over
  HttpHeaders headers;
  std::string_view route = "other";   // a string literal: the label in metrics
  std::shared_ptr<void> reservation;  // of the response's memory; released when the exchange is over
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_SERVER_EXCHANGE_H_
