#include "broker/sqs/http/endpoint.h"

#include <cstring>
#include <utility>

#include "broker/sqs/actions/actions.h"
#include "broker/sqs/http/json_protocol.h"
#include "broker/sqs/http/members.h"
#include "broker/sqs/http/port_errors.h"
#include "broker/sqs/http/query_protocol.h"
#include "broker/web/web_options.h"
#include "common/json/values.h"
#include "common/random.h"
#include "common/status.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {
namespace {

using google::protobuf::Message;

constexpr std::string_view kTargetPrefix = "AmazonSQS.";
constexpr size_t kHostBytesMax = 260;

absl::Status CheckTransport(Exchange& exchange) {
  const HttpRequest& http = exchange.request;
  if (http.method != "POST" && http.method != "GET") {
    exchange.SetHeader("Allow", "GET, POST");
    return PortError(PortErrorType::kMethodNotAllowed, "The HTTP method is not allowed. Use POST or GET.");
  }
  if (http.body_state == HttpRequest::Body::kTooLarge) {
    return Error(
        exchange.route == "SendMessageBatch" ? ErrorType::kBatchRequestTooLong : ErrorType::kInvalidParameterValue,
        "The request is too large. A message or a batch must be shorter than 1048576 bytes.");
  }
  if (http.body_state == HttpRequest::Body::kNoRoom) {
    return Error(ErrorType::kServiceUnavailable, "Too many large requests are in flight (limits.memory). Retry later.");
  }
  return absl::OkStatus();
}

// Also labels the exchange for the metrics and the response.
const Method* SelectAction(std::string_view name, Exchange& exchange) {
  const Method* action = FindAction(name);
  if (action != nullptr) exchange.route = action->name.substr(action->name.rfind('.') + 1);
  return action;
}

absl::Status UnknownAction(std::string_view name) {
  if (name.empty()) {
    return PortError(PortErrorType::kMissingAction,
                     "The request has no action. Set the X-Amz-Target header or the Action parameter.");
  }
  return PortError(PortErrorType::kInvalidAction,
                   fmt::format("The action {} is not valid for this endpoint.", api_json::Excerpt(name)));
}

// Older clients send a request to the queue's URL instead of naming the queue.
absl::Status TakeQueueFromPath(const std::string& path, Message* request) {
  const google::protobuf::FieldDescriptor& field = *request->GetDescriptor()->field(0);
  if (path == "/" || field.name() != "queue_url" || ValueCount(*request, field) > 0) return absl::OkStatus();
  return StoreScalar(field, path, request);
}

}  // namespace

Endpoint::Endpoint(Api& api, const Options& options, std::string url, std::string master_key)
    : options_(options),
      url_(std::move(url)),
      environment_{api, options.failover_timeout},
      authenticator_(api.gate, std::move(master_key)),
      last_base_url_(url_) {
  std::memcpy(request_counters_, RandomBytes(sizeof(request_counters_)).data(), sizeof(request_counters_));
}

void Endpoint::Handle(const std::shared_ptr<Exchange>& exchange) {
  const HttpRequest& http = exchange->request;
  const bool json =
      !http.Header("x-amz-target").empty() || http.Header("content-type").starts_with("application/x-amz-json");
  const Responder responder = {exchange, NewRequestId(), json};
  if (const absl::Status status = Dispatch(responder); !status.ok()) responder.Fail(status);
}

absl::Status Endpoint::Dispatch(const Responder& responder) {
  Exchange& exchange = *responder.exchange;
  const HttpRequest& http = exchange.request;
  const std::string_view target = http.Header("x-amz-target");
  const Method* action =
      target.starts_with(kTargetPrefix) ? SelectAction(target.substr(kTargetPrefix.size()), exchange) : nullptr;
  RETURN_IF_ERROR(CheckTransport(exchange));
  Form query;
  if (const size_t mark = http.target.find('?'); mark != std::string::npos) {
    RETURN_IF_ERROR(ParseForm(std::string_view(http.target).substr(mark + 1), &query));
  }
  const Signature signature = Signature::Read(http, query);
  ASSIGN_OR_RETURN(Caller caller, authenticator_.Identify(http, query, signature, exchange.route));
  Form form = query;
  if (!responder.json) {
    RETURN_IF_ERROR(ParseForm(http.body, &form));
    action = SelectAction(FormValue(form, "Action"), exchange);
  }
  if (action == nullptr) return UnknownAction(responder.json ? target : FormValue(form, "Action"));
  std::unique_ptr<Message> request(action->request->New());
  // A presigned JSON request has its members in the URL.
  const bool json_body = responder.json && !http.body.empty();
  RETURN_IF_ERROR(json_body ? DecodeJson(http.body, request.get()) : DecodeQuery(form, request.get()));
  RETURN_IF_ERROR(TakeQueueFromPath(http.path, request.get()));
  FillContext(responder, signature.region, request.get());
  StartAction(environment_, *action, std::move(request), std::move(caller), responder);
  return absl::OkStatus();
}

void Endpoint::FillContext(const Responder& responder, std::string_view region, Message* request) {
  const HttpRequest& http = responder.exchange->request;
  const auto* field = request->GetDescriptor()->FindFieldByNumber(sqs_api::SendMessageRequest::kContextFieldNumber);
  auto& context = static_cast<sqs_api::Context&>(*request->GetReflection()->MutableMessage(request, field));
  context.set_base_url(BaseUrl(http));
  context.set_region(IsRegionName(region) ? std::string(region) : options_.region);
  context.set_account(options_.account);
  context.set_auto_create(options_.auto_create);
  if (const std::string_view trace = http.Header("x-amzn-trace-id"); !trace.empty()) {
    CleanUtf8(&context.mutable_trace_header()->assign(trace));
  }
  if (const std::string_view id = http.Header("amz-sdk-invocation-id"); !id.empty()) {
    // A client that reuses an ID for another message must not lose that message.
    context.set_invocation_id(HashOfToken(fmt::format("{}\n{}\n{}", id, http.target, http.body)).substr(0, 32));
  } else if (environment_.api.cluster != nullptr) {
    context.set_invocation_id(responder.request_id);
  }
}

const std::string& Endpoint::BaseUrl(const HttpRequest& http) {
  if (!options_.url.empty()) return url_;
  if (const std::string_view host = http.Header("host"); host != last_host_) {
    const absl::StatusOr<WebUrl> url = ParseWebUrl(fmt::format("{}://{}", http.tls ? "https" : "http", host));
    last_host_ = host;
    last_base_url_ = url.ok() && host.size() <= kHostBytesMax ? url->origin : url_;
  }
  return last_base_url_;
}

// A version 4 UUID that costs no system call.
std::string Endpoint::NewRequestId() {
  const uint64_t high = MixBits(++request_counters_[0]);
  const uint64_t low = MixBits(++request_counters_[1]);
  return fmt::format("{:08x}-{:04x}-4{:03x}-8{:03x}-{:012x}", high >> 32, high >> 16 & 0xFFFF, high & 0xFFF, low >> 52,
                     low & 0xFFFF'FFFF'FFFF);
}

}  // namespace penstock::broker::sqs
