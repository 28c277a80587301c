#include "broker/web/connect.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "broker/web/empty_erasure.h"
#include "broker/web/gzip.h"
#include "broker/web/json_codec.h"
#include "common/clock.h"
#include "common/coding.h"
#include "common/json/reader.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/descriptor.pb.h"

namespace penstock::broker {
namespace {

constexpr size_t kEnvelopeBytes = 5;
constexpr uint8_t kCompressedFlag = 1;
constexpr uint8_t kEndFlag = 2;
// Smaller answers gain nothing by gzip.
constexpr size_t kPackedFrom = 1 << 10;

std::string_view QueryValue(const HttpRequest& request, const std::string& name) {
  const auto found = request.query.find(name);
  return found == request.query.end() ? std::string_view() : found->second;
}

std::string Envelope(uint8_t flags, std::string_view message) {
  std::string bytes(1, static_cast<char>(flags));
  PutBig32(&bytes, static_cast<uint32_t>(message.size()));
  return bytes.append(message);
}

bool HasSideEffects(const ConnectMethod& method) {
  return method.descriptor->options().idempotency_level() != google::protobuf::MethodOptions::NO_SIDE_EFFECTS;
}

std::string TypePrefix(bool streams) { return streams ? "application/connect+" : "application/"; }

// "json" or "proto", if the request is in order.
std::string CodecOf(const HttpRequest& request, bool streams) {
  if (request.method == "GET")
    return request.query.contains("encoding") ? std::string(QueryValue(request, "encoding")) : "json";
  const std::string_view header = request.Header("content-type");
  if (!streams && header == "application/json") return "json";
  const std::string type =
      absl::AsciiStrToLower(absl::StripAsciiWhitespace(ToAbsl(header.substr(0, header.find(';')))));
  return type.starts_with(TypePrefix(streams)) ? type.substr(TypePrefix(streams).size()) : "";
}

absl::StatusOr<absl::Duration> TimeoutOf(const HttpRequest& request) {
  const std::string_view text = request.Header("connect-timeout-ms");
  if (text.empty()) return absl::InfiniteDuration();
  uint64_t millis = 0;
  if (text.size() <= 10 && absl::SimpleAtoi(ToAbsl(text), &millis)) return absl::Milliseconds(millis);
  return absl::InvalidArgumentError("Connect-Timeout-Ms must be a number of up to 10 digits");
}

// The one message of a request, as it came.
struct WireMessage {
  std::string bytes;
  bool packed = false;
};

absl::StatusOr<WireMessage> WireMessageOf(const HttpRequest& request, bool streams) {
  const bool get = request.method == "GET" && request.body.empty();
  if (!get && request.query.contains("message")) {
    return InvalidField("message", "this query parameter requires GET without a body; send the request in one place");
  }
  const std::string packing =
      absl::AsciiStrToLower(ToAbsl(get ? QueryValue(request, "compression")
                                       : request.Header(streams ? "connect-content-encoding" : "content-encoding")));
  if (!packing.empty() && packing != "identity" && packing != "gzip") {
    return absl::UnimplementedError("unsupported compression; use gzip or identity");
  }
  WireMessage message = {std::string(get ? QueryValue(request, "message") : request.body), packing == "gzip"};
  if (get && QueryValue(request, "base64") == "1" &&
      !absl::WebSafeBase64Unescape(ToAbsl(QueryValue(request, "message")), &message.bytes)) {
    return absl::InvalidArgumentError("the query parameter 'message' is not valid URL-safe Base64");
  }
  if (!streams) return message;
  if (request.body.empty()) return absl::UnimplementedError("expected one request message, got none");
  Decoder envelope(request.body);
  const uint8_t flags = envelope.Byte();
  const size_t size = kEnvelopeBytes + envelope.Big32();
  if (request.body.size() < size || flags > kCompressedFlag) {
    return absl::InvalidArgumentError(
        "invalid stream envelope; prefix the message with a zero byte and its length as a big-endian uint32");
  }
  if (request.body.size() > size) return absl::UnimplementedError("expected one request message, got several");
  if (flags == kCompressedFlag && !message.packed) {
    return absl::InternalError("the request is compressed, but Connect-Content-Encoding is not set");
  }
  message.bytes.erase(0, kEnvelopeBytes);
  message.packed = flags == kCompressedFlag;
  return message;
}

std::string EndOfStream(const ConnectStatus& status, const HttpHeaders& trailers) {
  std::vector<std::string> members;
  if (!status.ok()) members.push_back("\"error\":" + status.Json());
  std::map<std::string, std::vector<std::string>> by_name;
  for (const auto& [name, value] : trailers) by_name[name].push_back(api_json::QuoteLossy(value));
  std::vector<std::string> lists;
  lists.reserve(by_name.size());
  for (const auto& [name, values] : by_name)
    lists.push_back(fmt::format("{}:[{}]", api_json::QuoteLossy(name), fmt::join(values, ",")));
  if (!lists.empty()) members.push_back(fmt::format("\"metadata\":{{{}}}", fmt::join(lists, ",")));
  return Envelope(kEndFlag, fmt::format("{{{}}}", fmt::join(members, ",")));
}

}  // namespace

absl::Duration ConnectCall::Patience() const { return deadline_ - ElapsedNow(); }

void ConnectCall::Go(absl::Duration timeout) {
  if (timeout == absl::InfiniteDuration()) return;
  deadline_ = ElapsedNow() + timeout;
  exchange_->After(timeout, [self = shared_from_this()] {
    if (self->ended_) return;
    self->FinishNow(absl::DeadlineExceededError("deadline exceeded; the operation may still complete"));
    self->Leave();
  });
}

void ConnectCall::Leave() {
  gone_ = true;
  for (const std::function<void()>& gone : std::exchange(on_gone_, {})) gone();
}

void ConnectCall::OnGone(std::function<void()> gone) {
  exchange_->Post([self = shared_from_this(), gone = std::move(gone)] {
    if (self->gone_) return gone();
    if (self->ended_) return;
    self->on_gone_.push_back(gone);
    self->exchange_->OnGone([self] { self->Leave(); });
  });
}

void ConnectCall::After(absl::Duration time, std::function<void()> work) {
  exchange_->Post([exchange = exchange_, time, work = std::move(work)] { exchange->After(time, work); });
}

absl::StatusOr<std::string> ConnectCall::Encode(const google::protobuf::Message& message) const {
  return json_ ? WriteJson(message, QueryValue(http(), "bytes") == "plain") : message.SerializeAsString();
}

void ConnectCall::SetHeaders() {
  if (std::exchange(begun_, true)) return;
  exchange_->SetHeader("Content-Type", TypePrefix(streams_) + (json_ ? "json" : "proto"));
  exchange_->SetHeader(streams_ ? "Connect-Accept-Encoding" : "Accept-Encoding", "gzip");
  // Otherwise nginx holds messages back until its buffer is full.
  if (streams_) exchange_->SetHeader("X-Accel-Buffering", "no");
  exchange_->headers.insert(exchange_->headers.end(), headers.begin(), headers.end());
  if (streams_) return;
  for (const auto& [name, value] : trailers) exchange_->headers.emplace_back("Trailer-" + name, value);
}

void ConnectCall::Answer(MessagePointer response, std::shared_ptr<void> reservation) {
  exchange_->Post(
      [this, self = shared_from_this(), response = std::move(response), reservation = std::move(reservation)] {
        if (ended_) return;
        exchange_->reservation = reservation;
        absl::StatusOr<std::string> body = Encode(*response);
        if (!body.ok()) return FinishNow(body.status());
        ended_ = true;
        if (on_end_) on_end_(absl::StatusCode::kOk);
        on_gone_.clear();
        SetHeaders();
        if (json_) *body += '\n';
        if (body->size() >= kPackedFrom && AcceptsGzip(http().Header("accept-encoding"))) {
          if (std::string packed = Gzip(*body, GzipEffort::kFast); !packed.empty()) {
            *body = std::move(packed);
            exchange_->SetHeader("Content-Encoding", "gzip");
          }
        }
        exchange_->Answer(200, *std::move(body));
      });
}

void ConnectCall::Write(MessagePointer message, std::function<void(bool ok)> written) {
  const bool posted = exchange_->Post([this, self = shared_from_this(), message = std::move(message), written] {
    const absl::StatusOr<std::string> bytes = Encode(*message);
    if (!bytes.ok()) FinishNow(bytes.status());
    if (ended_) return written(false);
    SetHeaders();
    exchange_->Write(Envelope(0, *bytes), written);
  });
  if (!posted) written(false);
}

void ConnectCall::Finish(ConnectStatus status) {
  exchange_->Post([self = shared_from_this(), status = std::move(status)] {
    self->FinishNow(status);
    self->on_gone_.clear();
  });
}

void ConnectCall::FinishNow(const ConnectStatus& status) {
  if (std::exchange(ended_, true)) return;
  if (on_end_) on_end_(status.code);
  SetHeaders();
  streams_ ? exchange_->WriteLast(EndOfStream(status, trailers)) : AnswerError(*exchange_, status);
}

void ConnectHandler::Add(ConnectMethod method) {
  const std::string path = fmt::format("/{}/{}", method.descriptor->service()->full_name(), method.descriptor->name());
  query_fields_.AddType(*method.request->GetDescriptor());
  methods_[path] = std::move(method);
}

absl::Status ConnectHandler::ReadRequest(const ConnectMethod& method, ConnectCall* call) const {
  const HttpRequest& http = call->http();
  if (admit_ != nullptr) RETURN_IF_ERROR(admit_(http));
  const auto too_large = [this, &method] {
    const bool is_batch = method.descriptor->name() == "EnqueueMany";
    return absl::ResourceExhaustedError(fmt::format(
        "the request is larger than {} (limits.message), or twice that as JSON{}", FormatSize(message_bytes_max_),
        is_batch ? "; send the tasks in several requests, as a library's enqueue_all does" : ""));
  };
  if (http.body_state == HttpRequest::Body::kTooLarge) return too_large();
  if (http.body_state == HttpRequest::Body::kNoRoom) {
    return LimitReached("limits.memory", "too many large requests are in flight; retry later", absl::Seconds(1));
  }
  if (const std::string_view version = http.Header("connect-protocol-version"); !version.empty() && version != "1") {
    return absl::InvalidArgumentError("Connect-Protocol-Version must be 1");
  }
  if (const std::string_view form = QueryValue(http, "bytes"); !form.empty() && form != "plain" && form != "base64") {
    return InvalidField("bytes", "invalid query parameter; expected plain or base64");
  }
  ASSIGN_OR_RETURN(WireMessage wire, WireMessageOf(http, call->streams_));
  const size_t bytes_max = call->json_ ? BodyBytesFor(message_bytes_max_) : message_bytes_max_;
  if (wire.packed && !wire.bytes.empty()) {
    absl::StatusOr<std::string> unpacked = Gunzip(wire.bytes, bytes_max);
    if (!unpacked.ok()) return absl::IsOutOfRange(unpacked.status()) ? too_large() : unpacked.status();
    wire.bytes = *std::move(unpacked);
  }
  if (wire.bytes.size() > bytes_max) return too_large();
  const std::shared_ptr<google::protobuf::Message> request(method.request->New());
  if (call->json_) {
    RETURN_IF_ERROR(api_json::ReadMessage(wire.bytes, request.get()));
    if (request->ByteSizeLong() > message_bytes_max_) return too_large();
    RETURN_IF_ERROR(web::RejectEmptyErasure(wire.bytes, *request));
  } else if (!request->ParseFromString(wire.bytes)) {
    return absl::InvalidArgumentError(
        "cannot parse the request; check the message type, and that all strings are valid UTF-8");
  }
  const std::string_view json = call->json_ ? wire.bytes : std::string_view();
  RETURN_IF_ERROR(query_fields_.Apply(http, json, HasSideEffects(method), request.get()));
  if (method.apply_headers != nullptr) RETURN_IF_ERROR(method.apply_headers(http, request.get()));
  call->request_ = request;
  return absl::OkStatus();
}

void ConnectHandler::Handle(std::string_view path, const std::shared_ptr<Exchange>& exchange) const {
  const auto found = methods_.find(path);
  if (found == methods_.end())
    return AnswerError(*exchange, absl::UnimplementedError("unknown method; see /openapi.json"), 404);
  const ConnectMethod& method = found->second;
  const HttpRequest& http = exchange->request;
  const bool streams = method.descriptor->server_streaming();
  if (method.descriptor->client_streaming()) {
    return AnswerError(*exchange, absl::UnimplementedError(
                                      "bidirectional streams are not supported over HTTP/1.1; use the gRPC port"));
  }
  const bool may_get = !streams && !HasSideEffects(method);
  if (http.method != "POST" && (http.method != "GET" || !may_get)) {
    exchange->SetHeader("Allow", may_get ? "GET, POST" : "POST");
    return exchange->AnswerText(
        405, may_get ? "405: method not allowed; use GET or POST" : "405: method not allowed; use POST");
  }
  const std::string codec = CodecOf(http, streams);
  if (codec != "json" && codec != "proto") {
    const std::string valid = fmt::format("{0}json, {0}proto", TypePrefix(streams));
    exchange->SetHeader("Accept-Post", valid);
    if (http.method == "GET")
      return exchange->AnswerText(415, "415: the query parameter 'encoding' must be json or proto");
    return exchange->AnswerText(
        415, fmt::format("415: Content-Type must be one of {}{}", valid, streams ? "" : "; with curl, use --json"));
  }
  const auto call = std::make_shared<ConnectCall>();
  call->exchange_ = exchange;
  call->on_end_ = method.on_end;
  call->streams_ = streams;
  call->json_ = codec == "json";
  const absl::StatusOr<absl::Duration> timeout = TimeoutOf(http);
  if (const absl::Status read = timeout.ok() ? ReadRequest(method, call.get()) : timeout.status(); !read.ok()) {
    return call->FinishNow(read);
  }
  call->Go(*timeout);
  exchange->Defer([&method, call] { method.serve(call); });
}

}  // namespace penstock::broker
