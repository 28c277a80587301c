#ifndef PENSTOCK_COMMON_CRYPTO_SIGV4_H_
#define PENSTOCK_COMMON_CRYPTO_SIGV4_H_

// AWS Signature Version 4, for all services but S3. HTTP push signs with it, and the SQS endpoint verifies with it.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"

namespace penstock::sigv4 {

inline constexpr std::string_view kAlgorithm = "AWS4-HMAC-SHA256";

using Pairs = std::vector<std::pair<std::string, std::string>>;

struct Scope {
  std::string_view date;  // YYYYMMDD
  std::string_view region;
  std::string_view service;

  std::string ToString() const;
};

struct Request {
  std::string_view method = {};
  std::string_view path = {};            // percent-encoded, as sent
  Pairs query = {};                      // decoded
  Pairs headers = {};                    // in the order of signed_headers
  std::string_view signed_headers = {};  // lowercase names, separated by semicolons
  std::string_view body = {};
};

// The format of X-Amz-Date.
std::string Timestamp(absl::Time time);
std::string DeriveKey(std::string_view secret, const Scope& scope);
std::string CanonicalRequest(const Request& request);
// Returns the signature in hexadecimal. `key` comes from DeriveKey.
std::string Sign(std::string_view key, std::string_view timestamp, const Scope& scope, const Request& request);

}  // namespace penstock::sigv4

#endif  // PENSTOCK_COMMON_CRYPTO_SIGV4_H_
