// Replaces backend.cc with PENSTOCK_BUILD_OIDC=OFF.

#include "broker/oidc/backend.h"

namespace penstock::broker::oidc {

Backend LinkedBackend() { return {}; }

}  // namespace penstock::broker::oidc
