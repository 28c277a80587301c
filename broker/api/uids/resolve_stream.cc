#include <memory>
#include <utility>
#include <vector>

#include "broker/api/access/guard.h"
#include "broker/api/router.h"
#include "broker/api/uids/resolution.h"
#include "broker/api/uids/resolve.h"
#include "common/mutex.h"
#include "common/protobuf_compat.h"
#include "penstock/v1/output_service.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::uids {
namespace {

// The source of a WatchTask or StreamOutput call until the row has a task, when the method's own source replaces it.
// Its steps run one after another, on any thread.
class UidStream final : public OutStream::Source, public std::enable_shared_from_this<UidStream> {
 public:
  UidStream(const Method& method, Api& api, std::shared_ptr<const google::protobuf::Message> request, Caller caller,
            std::shared_ptr<OutStream> stream, std::unique_ptr<const Resolution> resolution)
      : method_(method),
        api_(api),
        request_(std::move(request)),
        caller_(std::move(caller)),
        stream_(std::move(stream)),
        resolution_(std::move(resolution)) {}

  void Find() {
    resolution_->Find(absl::InfiniteDuration(),
                      [self = shared_from_this()](const absl::StatusOr<records::UidRecords>& found) {
                        found.ok() ? self->OnFound(*found) : self->stream_->End(found.status());
                      });
  }

  void OnEnd() override {
    std::shared_ptr<PartitionCalls> wait;
    {
      MutexLock lock(mu_);
      ended_ = true;
      wait = wait_.lock();
    }
    if (wait != nullptr) wait->Abandon();
  }

 private:
  void OnFound(const records::UidRecords& found) {
    if (found.records(0).task_id() != 0) return Proceed(resolution_->Rewrite(found));
    const absl::StatusOr<v1::Task> stand_in = resolution_->StandIn(resolution_->named().front(), found.records(0));
    if (!stand_in.ok()) return stream_->End(stand_in.status());
    const auto* const output_request = MessageAs<v1::StreamOutputRequest>(request_.get());
    if (output_request != nullptr && output_request->stored_only()) {
      auto response = std::make_unique<v1::StreamOutputResponse>();
      response->set_task_id(stand_in->task_id());
      return stream_->Say(std::move(response), /*last=*/true);
    }
    // An output stream stays silent, because only its first response names the task.
    if (output_request == nullptr && !has_waited_) {
      auto response = std::make_unique<v1::WatchTaskResponse>();
      *response->mutable_task() = *stand_in;
      stream_->Say(std::move(response));
    }
    AwaitRow();
  }

  void AwaitRow() {
    if (!std::exchange(has_waited_, true)) stream_->Attach(shared_from_this());
    const std::shared_ptr<PartitionCalls> wait = resolution_->PrepareWait(resolution_->named());
    {
      MutexLock lock(mu_);
      if (ended_) return;
      wait_ = wait;
    }
    wait->Start([self = shared_from_this()](const auto& ended) {
      ended.ok() ? self->Find() : self->stream_->End(ended.status());
    });
  }

  void Proceed(std::shared_ptr<const google::protobuf::Message> request) {
    if (api_.router != nullptr) return api_.router->Open(method_, std::move(request), caller_, stream_);
    OpenHere(method_, api_, std::move(request), caller_, stream_);
  }

  const Method& method_;
  Api& api_;
  const std::shared_ptr<const google::protobuf::Message> request_;
  const Caller caller_;
  const std::shared_ptr<OutStream> stream_;
  const std::unique_ptr<const Resolution> resolution_;
  bool has_waited_ = false;

  Mutex mu_;
  bool ended_ ABSL_GUARDED_BY(mu_) = false;
  std::weak_ptr<PartitionCalls> wait_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

bool OpenWithUid(const Method& method, Api& api, const std::shared_ptr<const google::protobuf::Message>& request,
                 const Caller& caller, const std::shared_ptr<OutStream>& stream) {
  if (method.request != &v1::WatchTaskRequest::default_instance() &&
      method.request != &v1::StreamOutputRequest::default_instance()) {
    return false;
  }
  std::vector<NamedUid> named = FindNamedUids(method, *request, api.context.limits);
  if (named.empty()) return false;
  std::unique_ptr<const Resolution> resolution = Resolution::Admit(method, api, *request, caller, std::move(named));
  if (resolution == nullptr) return false;
  std::make_shared<UidStream>(method, api, request, caller, stream, std::move(resolution))->Find();
  return true;
}

}  // namespace penstock::broker::uids
