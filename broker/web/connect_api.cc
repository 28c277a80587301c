#include "broker/web/connect_api.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "broker/api/access/guard.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;

// Owns itself until its end.
class UnaryOverConnect final : public Call {
 public:
  UnaryOverConnect(std::shared_ptr<ConnectCall> call, Caller caller, const Method& method)
      : call_(std::move(call)), caller_(std::move(caller)), response_(method.response->New()) {}

  Message* response() const { return response_.get(); }

  Caller caller() const override { return caller_; }
  bool has_conditions() const override { return caller_.read_only || caller_.max_age > absl::ZeroDuration(); }
  absl::Duration Patience() const override { return call_->Patience(); }
  bool IsGone() const override { return call_->IsGone(); }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    call_->After(time, wake);
    call_->OnGone(std::move(wake));
  }
  void End(const absl::Status& status) override {
    const std::unique_ptr<UnaryOverConnect> self(this);
    status.ok() ? call_->Answer(response_) : call_->Finish(status);
  }

 private:
  const std::shared_ptr<ConnectCall> call_;
  const Caller caller_;
  const std::shared_ptr<Message> response_;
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

void ServeOverConnect(const Method& method, Api& api, Caller caller, const std::shared_ptr<ConnectCall>& call) {
  if (method.run != nullptr) {
    caller.max_age = MaxAgeOf(call->http());
    auto* const unary = new UnaryOverConnect(call, std::move(caller), method);
    return Run(method, api, *call->request(), unary->response(), *unary);
  }
  const auto stream = std::make_shared<StreamOverConnect>(call);
  call->OnGone([weak = std::weak_ptr(stream)] {
    if (const auto open = weak.lock()) open->End(CallerIsGone());
  });
  Open(method, api, call->request(), std::move(caller), stream);
}

}  // namespace

void AddApiMethods(Api& api, const SignIn& sign_in, ConnectHandler* handler) {
  for (const Method& method : Methods()) {
    handler->Add({google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(std::string(method.name)),
                  method.request, [&method, &api, &sign_in](const std::shared_ptr<ConnectCall>& call) {
                    ServeOverConnect(method, api, sign_in.CallerOf(call->http()), call);
                  }});
  }
}

}  // namespace penstock::broker
