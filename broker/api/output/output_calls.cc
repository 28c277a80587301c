#include "broker/api/output/output_calls.h"

#include "broker/api/calls.h"
#include "broker/api/lookup/task_key.h"
#include "broker/api/output/emit.h"
#include "broker/api/output/stream_output.h"
#include "broker/api/tasks/result_links.h"
#include "penstock/v1/output_service.pb.h"

namespace penstock::broker::output {
namespace {

void ClaimStreamOutput(const v1::StreamOutputRequest& request, Claim* claim) {
  claim->subject = {&kAwaitedTaskResource, request.task_id()};
  claim->or_producer = true;
}

void CreateStreamLink(Api& api, const v1::CreateStreamLinkRequest& request, v1::CreateStreamLinkResponse* response,
                      Call& call) {
  CreateLink(api, kStreamLink, request.task_id(), ToLinkLifetime(request), response->mutable_url(),
             response->mutable_expire_time(), call);
}

}  // namespace

std::vector<Method> OutputMethods() {
  return {
      Unaudited(Unary(kChanges, Right::kWork, scope::Queue(), route::ByQueue(), Emit)),
      lookup::ByIdOrKey<v1::StreamOutputRequest>(broker::Stream<v1::StreamOutputRequest, v1::StreamOutputResponse>(
          kAsks, Right::kReadPayloads, scope::Of<ClaimStreamOutput>(), route::ByTask(), StreamOutput)),
      Unary(kChanges, Right::kReadPayloads, scope::Task(), route::ByTask(), CreateStreamLink),
  };
}

}  // namespace penstock::broker::output
