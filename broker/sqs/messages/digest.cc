#include "broker/sqs/messages/digest.h"

#include <openssl/md5.h>
#include <openssl/sha.h>

#include "absl/strings/escaping.h"

namespace penstock::broker::sqs {

std::string HexMd5(std::string_view bytes) {
  unsigned char digest[MD5_DIGEST_LENGTH];
  // Its replacement, EVP_Digest, allocates and fails in FIPS mode. This is only a checksum.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  MD5(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest);
#pragma GCC diagnostic pop
  return absl::BytesToHexString({reinterpret_cast<const char*>(digest), sizeof(digest)});
}

std::string HexSha256(std::string_view bytes) {
  unsigned char digest[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest);
  return absl::BytesToHexString({reinterpret_cast<const char*>(digest), sizeof(digest)});
}

}  // namespace penstock::broker::sqs
