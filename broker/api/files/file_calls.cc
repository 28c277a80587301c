#include "broker/api/files/file_calls.h"

#include "broker/api/calls.h"
#include "broker/api/files/download.h"
#include "broker/api/files/upload.h"

namespace penstock::broker::files {
namespace {

// The core checks that the task runs in this queue.
void ClaimUpload(const v1::UploadFileRequest& request, Claim* claim) {
  claim->queues = {request.queue()};
  if (!request.task_id().empty()) claim->rights = {Right::kWork};
}

// The handler narrows this to submit or work.
void ClaimAbort(const v1::AbortUploadRequest& request, Claim* claim) {
  claim->queues = {request.queue()};
  claim->any_right = true;
}

void ClaimRead(const v1::ReadFileRequest& request, Claim* claim) {
  const bool is_worker = request.fencing_token() != 0;
  claim->subject = {is_worker ? &kLeasedTaskResource : &kAwaitedTaskResource, request.task_id()};
  claim->or_producer = !is_worker;
  if (is_worker) claim->rights = {Right::kWork};
}

// A link reads as ReadFile does.
void ClaimLink(const v1::CreateFileLinkRequest& request, Claim* claim) {
  claim->subject = {&kAwaitedTaskResource, request.task_id()};
}

}  // namespace

std::vector<Method> FileMethods() {
  return {
      Unaudited(Unary(kChanges, Right::kSubmit, scope::Of<ClaimUpload>(), route::ByQueue(), UploadFile)),
      Unaudited(Unary(kChanges, Right::kSubmit, scope::Of<ClaimAbort>(), route::ByQueue(), AbortUpload)),
      Unaudited(Unary(kChanges, Right::kWork, scope::Of<scope::kClaimLeasedTask>(), route::ByTask(), AttachFile)),
      Unary(kAsks, Right::kReadPayloads, scope::Of<ClaimRead>(), route::ByTask(), ReadFile),
      Unary(kChanges, Right::kReadPayloads, scope::Of<ClaimLink>(), route::ByTask(), CreateFileLink),
  };
}

}  // namespace penstock::broker::files
