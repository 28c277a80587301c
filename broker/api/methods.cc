#include "broker/api/methods.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "broker/api/bindings/binding_calls.h"
#include "broker/api/broadcast/broadcast_calls.h"
#include "broker/api/calls.h"
#include "broker/api/files/file_calls.h"
#include "broker/api/output/output_calls.h"
#include "broker/api/own_call.h"
#include "broker/api/uids/resolve.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::broker {
namespace {

void ClaimWork(const v1::WorkRequest& request, Claim* claim) {
  claim->queues.assign(request.hello().queues().begin(), request.hello().queues().end());
}

}  // namespace

void CallWithin(Api& api, const google::protobuf::Message& request, absl::Duration max_age, SharedAnswers::Done done) {
  const Method& method = MethodFor(request);
  const auto ask = [&](SharedAnswers::Done found) {
    const std::shared_ptr<google::protobuf::Message> copy(method.request->New());
    const std::shared_ptr<google::protobuf::Message> response(method.response->New());
    copy->CopyFrom(request);
    auto end = [copy, response, found = std::move(found)](const absl::Status& status) {
      found(status, status.ok() ? response : nullptr);
    };
    method.run(api, *copy, response.get(), *new OwnCall({}, absl::InfiniteDuration(), std::move(end)));
  };
  if (!method.shared || max_age == absl::ZeroDuration()) return ask(std::move(done));
  api.shared_answers.Get(request, max_age, ElapsedNow(), ask, std::move(done));
}

absl::Span<const Method> Methods() {
  static const std::vector<Method> methods = [] {
    std::vector<Method> all = {Unaudited(
        BothWays<v1::WorkRequest, v1::WorkResponse>(kChanges, Right::kWork, scope::Of<ClaimWork>(), route::ByQueue()))};
    for (const std::vector<Method>& part :
         {TaskMethods(), StatusMethods(), QueueMethods(), BackupMethods(), StorageMethods(), ScheduleMethods(),
          ThrottleMethods(), BulkMethods(), AccessMethods(), ClusterMethods(), StatsMethods(), WorkflowMethods(),
          PullMethods(), SourceMethods(), broadcast::BroadcastMethods(), output::OutputMethods(),
          bindings::BindingMethods(), files::FileMethods()}) {
      all.insert(all.end(), part.begin(), part.end());
    }
    for (Method& method : all) method.task_id_fields = uids::TaskIdFieldsOf(method);
    return all;
  }();
  return methods;
}

const Method* FindMethod(std::string_view name) {
  const absl::Span<const Method> methods = Methods();
  const auto found = std::find_if(methods.begin(), methods.end(), [&](const Method& one) { return one.name == name; });
  return found == methods.end() ? nullptr : &*found;
}

const Method& MethodFor(const google::protobuf::Message& request) {
  const absl::Span<const Method> methods = Methods();
  return *std::find_if(methods.begin(), methods.end(),
                       [&](const Method& one) { return one.request->GetDescriptor() == request.GetDescriptor(); });
}

std::string_view MethodOf(const google::protobuf::Descriptor& request) {
  const google::protobuf::ServiceDescriptor& service = *request.file()->service(0);
  int i = 0;
  while (service.method(i)->input_type() != &request) ++i;
  return service.method(i)->full_name();
}

}  // namespace penstock::broker
