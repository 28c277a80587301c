#include "client/files/calls.h"

#include <utility>

#include "client/call_status.h"
#include "client/files/spec.h"
#include "client/proto_time.h"
#include "client/workflow_spec.h"
#include "penstock/v1/file_service.grpc.pb.h"

namespace penstock::file_transfer {
namespace {

using FileStub = v1::FileService::Stub;

constexpr absl::Duration kAbortTimeout = absl::Seconds(1);

}  // namespace

absl::StatusOr<File> Calls::UploadFile(const std::string& queue, const std::string& name, const FileSource& source,
                                       absl::Duration keep_for) {
  v1::UploadFileRequest header;
  header.set_queue(queue);
  header.set_name(name);
  SetProto(keep_for, header.mutable_keep_for());
  return file_transfer::Upload(*this, std::move(header), source);
}

absl::Status Calls::AbortUpload(const std::string& queue, const File& file) {
  v1::AbortUploadRequest request;
  request.set_queue(queue);
  request.set_file_id(file.file_id);
  return Abort(request);
}

absl::Status Calls::DownloadFile(const TaskRef& task, const std::string& name, const FileSink& sink,
                                 FileOptions options) {
  v1::ReadFileRequest request;
  request.set_task_id(task.ToString());
  request.set_name(name);
  request.set_input(options.input);
  request.set_file_id(options.file_id);
  return Download(*this, std::move(request), sink);
}

absl::StatusOr<std::string> Calls::FileLink(const TaskRef& task, const std::string& name, absl::Duration lifetime,
                                            FileOptions options) {
  RETURN_IF_ERROR(RequireUtf8("name", name));
  v1::CreateFileLinkRequest request;
  request.set_task_id(task.ToString());
  request.set_name(name);
  request.set_input(options.input);
  SetProto(lifetime, request.mutable_lifetime());
  ASSIGN_OR_RETURN(const v1::CreateFileLinkResponse response, calls_.Ask(&FileStub::CreateFileLink, request));
  return response.url();
}

absl::StatusOr<v1::UploadFileResponse> Calls::Upload(const v1::UploadFileRequest& request) {
  v1::UploadFileResponse response;
  absl::Status no_room;
  const auto send = [&](Way& way, grpc::ClientContext* context) -> grpc::Status {
    grpc::Status result = way.stub<FileStub>().UploadFile(context, request, &response);
    absl::Status status = CallStatus(result);
    if (!IsOutOfStorage(status)) return result;
    no_room = std::move(status);
    return {result.error_code(), result.error_message()};  // without its RetryInfo, it is not retried
  };
  const absl::Status status = calls_.Call(send, GrpcCalls::IfAway::kRepeat);
  if (!status.ok()) return no_room.ok() ? status : no_room;
  return response;
}

absl::StatusOr<v1::ReadFileResponse> Calls::Read(const v1::ReadFileRequest& request) {
  return calls_.Ask(&FileStub::ReadFile, request);
}

absl::Status Calls::Abort(const v1::AbortUploadRequest& request) {
  return calls_.Ask(&FileStub::AbortUpload, request, GrpcCalls::IfAway::kGiveUp, kAbortTimeout).status();
}

}  // namespace penstock::file_transfer
