#include "broker/web/callbacks.h"

#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "broker/api/access/guard.h"
#include "broker/api/own_call.h"
#include "broker/api/workflows/callback_urls.h"
#include "broker/model/workflow.h"
#include "broker/web/connect_error.h"
#include "broker/web/gzip.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"

namespace penstock::broker::web {
namespace {

constexpr absl::Duration kCallbackPatience = absl::Seconds(30);

// OutOfRange: the body is too large. Unimplemented: its encoding is not supported.
absl::StatusOr<std::string> DecodeCallbackBody(const HttpRequest& http) {
  if (http.body_state == HttpRequest::Body::kNoRoom) return absl::UnavailableError("the broker is busy; retry");
  if (http.body_state == HttpRequest::Body::kTooLarge || http.body.size() > flows::kMaxSignalBytes) {
    return absl::OutOfRangeError("the body is too large");
  }
  const std::string encoding = absl::AsciiStrToLower(http.JoinedHeader("content-encoding"));
  if (encoding.empty() || encoding == "identity" || http.body.empty()) return std::string(http.body);
  if (encoding == "gzip" || encoding == "x-gzip") return Gunzip(http.body, flows::kMaxSignalBytes);
  return absl::UnimplementedError("unsupported Content-Encoding; use gzip or identity");
}

void RejectCallbackBody(Exchange& exchange, const absl::Status& status) {
  if (absl::IsOutOfRange(status)) {
    return AnswerError(exchange, InvalidField("body", "must be at most 64 KiB; send a reference to larger data"), 413);
  }
  if (!absl::IsUnimplemented(status)) return AnswerError(exchange, status);
  exchange.SetHeader("Accept-Encoding", "gzip");
  AnswerError(exchange, status, 415);
}

absl::Status ReadCallbackOutcome(const HttpRequest& http, const std::string& body, v1::CallbackOutcome* outcome) {
  // A misspelled parameter must not turn a failure into a completion.
  if (http.query.size() > 1 || http.query.size() != http.query.count("outcome")) {
    return InvalidField("outcome", "must be the only parameter of a callback URL");
  }
  const std::string kind = http.query.empty() ? "complete" : http.query.begin()->second;
  if (kind == "complete") {
    v1::StepValue& result = *outcome->mutable_complete();
    result.set_data(body);
    result.set_content_type(std::string(http.Header("content-type")));
    CleanUtf8(result.mutable_content_type());
    return absl::OkStatus();
  }
  if (kind != "retry" && kind != "reject") return InvalidField("outcome", "must be complete, retry or reject");
  std::string* message = kind == "retry" ? outcome->mutable_retry() : outcome->mutable_reject();
  *message = body;
  CleanUtf8(message);
  return absl::OkStatus();
}

absl::StatusOr<v1::FinishCallbackRequest> ReadCallback(const Api& api, std::string_view token, const HttpRequest& http,
                                                       const std::string& body) {
  ASSIGN_OR_RETURN(v1::FinishCallbackRequest request, workflows::ReadCallbackToken(api, token));
  RETURN_IF_ERROR(ReadCallbackOutcome(http, body, request.mutable_outcome()));
  return request;
}

}  // namespace

void ServeCallback(Api& api, std::string_view token, const Caller& sender, const std::shared_ptr<Exchange>& exchange) {
  const HttpRequest& http = exchange->request;
  if (http.method != "POST") {
    exchange->SetHeader("Allow", "POST");
    return exchange->AnswerText(405, "405: method not allowed; use POST");
  }
  const absl::StatusOr<std::string> body = DecodeCallbackBody(http);
  if (!body.ok()) return RejectCallbackBody(*exchange, body.status());
  absl::StatusOr<v1::FinishCallbackRequest> read = ReadCallback(api, token, http, *body);
  if (!read.ok()) return AnswerError(*exchange, read.status());
  const auto request = std::make_shared<const v1::FinishCallbackRequest>(*std::move(read));
  const auto response = std::make_shared<v1::FinishCallbackResponse>();
  // Keeps both messages alive until the call ends.
  const auto respond = [exchange, request, response](const absl::Status& status) {
    exchange->Post(
        [exchange, status] { status.ok() ? exchange->AnswerText(200, "ok") : AnswerError(*exchange, status); });
  };
  Caller caller = {.address = sender.address, .via = sender.via, .read_only = sender.read_only, .vouched = true};
  Run(MethodFor(*request), api, *request, response.get(), *new OwnCall(std::move(caller), kCallbackPatience, respond));
}

}  // namespace penstock::broker::web
