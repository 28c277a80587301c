#ifndef PENSTOCK_BROKER_SQS_HTTP_SIGNATURE_H_
#define PENSTOCK_BROKER_SQS_HTTP_SIGNATURE_H_

// AWS Signature Version 4, in the Authorization header or in a presigned URL.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/sqs/http/form.h"
#include "broker/web/server/exchange.h"

namespace penstock::broker::sqs {

// The parts of a signature as sent. They point into the request, and missing ones are empty.
struct Signature {
  static Signature Read(const HttpRequest& http, const Form& query);

  bool present = false;
  bool presigned = false;
  std::string_view algorithm;
  std::string_view credential;  // "ACCESS_KEY_ID/DATE/REGION/sqs/aws4_request"
  std::string_view access_key_id;
  std::string_view date;
  std::string_view region;
  std::string_view signed_headers;
  std::string_view digest;
};

// Checks that no part is missing.
absl::Status CheckComplete(const Signature& signature);
// Depends only on the secret and Signature::credential.
std::string DeriveSigningKey(std::string_view secret, const Signature& signature);
// Hashes the body itself, whatever x-amz-content-sha256 says. REQUIRES: CheckComplete passed.
absl::Status VerifySignature(const Signature& signature, std::string_view signing_key, const HttpRequest& http,
                             const Form& query, absl::Time now);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_SIGNATURE_H_
