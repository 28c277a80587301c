#ifndef PENSTOCK_WORKER_DAEMON_PUSH_AWS_SIGNATURE_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_AWS_SIGNATURE_H_

// AWS Signature Version 4, for all services but S3. libcurl 7.88 has a signer, but it missorts headers and query
// parameters, and mishandles empty headers and encoded paths.

#include "absl/time/time.h"
#include "worker/daemon/push/http_client.h"
#include "worker/daemon/push/options.h"

namespace penstock::push {

// Signs the request with its credentials, covering all headers that it has so far.
void SignForAws(const Options& options, absl::Time now, Request* request);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_AWS_SIGNATURE_H_
