#include "broker/web/connect_api.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "broker/api/access/guard.h"
#include "broker/api/files/links.h"
#include "broker/api/tasks/result_links.h"
#include "broker/web/header_fields.h"
#include "broker/web/untyped_binary.h"
#include "common/protobuf_compat.h"
#include "common/status.h"
#include "common/text.h"
#include "penstock/v1/file_service.pb.h"
#include "penstock/v1/output_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;

bool HasWebUrl(const Method& method) {
  const auto* type = method.response->GetDescriptor();
  return type == v1::CreateResultLinkResponse::descriptor() || type == v1::CreateStreamLinkResponse::descriptor() ||
         type == v1::CreateFileLinkResponse::descriptor() || type == v1::GetStatusResponse::descriptor();
}

// Applied here rather than in the handler, which may run on another broker.
void ReplaceWebUrl(const std::string& url, Message* response) {
  const auto replace = [&url](const LinkKind& kind, std::string* link) {
    if (const size_t path = link->rfind(kind.path); path != std::string::npos) link->replace(0, path, url);
  };
  if (auto* result = MessageAs<v1::CreateResultLinkResponse>(response)) {
    replace(kResultLink, result->mutable_url());
  } else if (auto* stream = MessageAs<v1::CreateStreamLinkResponse>(response)) {
    replace(kStreamLink, stream->mutable_url());
  } else if (auto* file = MessageAs<v1::CreateFileLinkResponse>(response)) {
    replace(kFileLink, file->mutable_url());
  } else if (auto* status = MessageAs<v1::GetStatusResponse>(response)) {
    status->mutable_broker()->set_web_url(url);
  }
}

// Owns itself until its end.
class UnaryOverConnect final : public Call {
 public:
  UnaryOverConnect(std::shared_ptr<ConnectCall> call, Caller caller, const Method& method, std::string web_url)
      : call_(std::move(call)),
        caller_(std::move(caller)),
        response_(method.response->New()),
        web_url_(std::move(web_url)),
        leases_tasks_(method.long_poll && method.changes) {}

  Message* response() const { return response_.get(); }

  Caller caller() const override { return caller_; }
  bool has_conditions() const override {
    return caller_.read_only || caller_.dashboard || caller_.max_age > absl::ZeroDuration();
  }
  absl::Duration Patience() const override { return call_->Patience(); }
  bool IsGone() const override { return call_->IsGone() || (leases_tasks_ && call_->HasDisconnected()); }
  ResponseSlot* response_slot() override { return &slot_; }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    call_->After(time, wake);
    call_->OnGone(std::move(wake));
  }
  void End(const absl::Status& status) override {
    const std::unique_ptr<UnaryOverConnect> self(this);
    if (status.ok() && !web_url_.empty()) ReplaceWebUrl(web_url_, response_.get());
    status.ok() ? call_->Answer(response_, std::move(slot_.reservation)) : call_->Finish(status);
  }

 private:
  const std::shared_ptr<ConnectCall> call_;
  const Caller caller_;
  const std::shared_ptr<Message> response_;
  const std::string web_url_;  // empty: the response keeps the configured URL
  const bool leases_tasks_;
  ResponseSlot slot_;
};

class StreamOverConnect final : public OutStream {
 public:
  explicit StreamOverConnect(std::shared_ptr<ConnectCall> call) : call_(std::move(call)) {}

 private:
  void Write(std::unique_ptr<Message> message) override {
    call_->Write(std::move(message), [this, self = shared_from_this()](bool ok) { Written(ok); });
  }
  void Close(const absl::Status& status) override { call_->Finish(status); }

  const std::shared_ptr<ConnectCall> call_;
};

// Of "Cache-Control: max-age=1".
absl::Duration MaxAgeOf(const HttpRequest& request) {
  absl::string_view value = ToAbsl(request.Header("cache-control"));
  uint32_t seconds = 0;
  if (!absl::ConsumePrefix(&value, "max-age=") || !absl::SimpleAtoi(value, &seconds)) return absl::ZeroDuration();
  return std::min(absl::Seconds(seconds), SharedAnswers::kAgeMax);
}

void ServeOverConnect(const Method& method, Api& api, const web::Callers& callers,
                      const std::shared_ptr<ConnectCall>& call) {
  Caller caller = callers.Identify(call->http());
  if (method.run != nullptr) {
    caller.max_age = MaxAgeOf(call->http());
    if (method.changes && call->is_json() && !caller.dashboard) {
      if (const absl::Status typed = web::RejectUntypedBinary(*call->request()); !typed.ok())
        return call->Finish(typed);
    }
    auto* const unary = new UnaryOverConnect(call, std::move(caller), method,
                                             HasWebUrl(method) ? callers.RequestedUrl(call->http()) : "");
    return Run(method, api, *call->request(), unary->response(), *unary);
  }
  const auto stream = std::make_shared<StreamOverConnect>(call);
  call->OnGone([weak = std::weak_ptr(stream)] {
    if (const auto open = weak.lock()) open->End(CallerIsGone());
  });
  Open(method, api, call->request(), std::move(caller), stream);
}

}  // namespace

void AddApiMethods(Api& api, const web::Callers& callers, ConnectHandler* handler) {
  const web::TraceLimits limits = {api.context.limits.headers, handler->message_bytes_max()};
  for (const Method& method : Methods()) {
    const auto serve = [&method, &api, &callers](const std::shared_ptr<ConnectCall>& call) {
      ServeOverConnect(method, api, callers, call);
    };
    const auto apply_headers = [&method, limits](const HttpRequest& http, Message* request) -> absl::Status {
      RETURN_IF_ERROR(web::ApplyIdempotencyKey(http, method.changes, request));
      return web::ApplyTraceContext(http, limits, request);
    };
    const auto count = [&method, &api](absl::StatusCode code) { api.web_calls.Add(method, code); };
    handler->Add({google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(std::string(method.name)),
                  method.request, serve, apply_headers, count});
  }
}

}  // namespace penstock::broker
