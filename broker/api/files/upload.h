#ifndef PENSTOCK_BROKER_API_FILES_UPLOAD_H_
#define PENSTOCK_BROKER_API_FILES_UPLOAD_H_

#include "broker/api/methods.h"
#include "penstock/v1/file_service.pb.h"

namespace penstock::broker::files {

void UploadFile(Api& api, const v1::UploadFileRequest& request, v1::UploadFileResponse* response, Call& call);
void AbortUpload(Api& api, const v1::AbortUploadRequest& request, v1::AbortUploadResponse* response, Call& call);
void AttachFile(Api& api, const v1::AttachFileRequest& request, v1::AttachFileResponse* response, Call& call);

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_API_FILES_UPLOAD_H_
