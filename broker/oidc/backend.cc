#include "broker/oidc/backend.h"

#include "broker/oidc/cjose_key.h"
#include "broker/oidc/curl_fetch.h"

namespace penstock::broker::oidc {

Backend LinkedBackend() { return {.fetch = FetchWithCurl, .import_key = ImportCjoseKey}; }

}  // namespace penstock::broker::oidc
