#ifndef PENSTOCK_BROKER_API_FILES_DOWNLOAD_H_
#define PENSTOCK_BROKER_API_FILES_DOWNLOAD_H_

#include "broker/api/methods.h"
#include "penstock/v1/file_service.pb.h"

namespace penstock::broker::files {

void ReadFile(Api& api, const v1::ReadFileRequest& request, v1::ReadFileResponse* response, Call& call);
void CreateFileLink(Api& api, const v1::CreateFileLinkRequest& request, v1::CreateFileLinkResponse* response,
                    Call& call);

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_API_FILES_DOWNLOAD_H_
