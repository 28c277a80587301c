#include "common/access/sqs_keys.h"

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "common/crypto/digest.h"
#include "common/random.h"
#include "common/secret_file.h"
#include "fmt/format.h"

namespace penstock::sqs_keys {
namespace {

constexpr size_t kMasterKeyBytesMin = 32;
constexpr size_t kSecretCharacters = 40;  // as at AWS

}  // namespace

std::string NewMasterKey() { return absl::BytesToHexString(RandomBytes(kMasterKeyBytesMin)); }

absl::StatusOr<std::string> ReadMasterKey(const std::string& path) {
  absl::StatusOr<std::string> key = ReadSecretFile(path);
  if (!key.ok()) return key;
  absl::StripAsciiWhitespace(&*key);
  if (key->size() >= kMasterKeyBytesMin) return key;
  return absl::InvalidArgumentError(fmt::format(
      "the key in {} is shorter than {} bytes; generate one with: openssl rand -hex 32", path, kMasterKeyBytesMin));
}

std::string NewAccessKeyId() { return "PSTK" + absl::AsciiStrToUpper(absl::BytesToHexString(RandomBytes(8))); }

std::string DeriveSecret(std::string_view master_key, std::string_view access_key_id) {
  return absl::WebSafeBase64Escape(HmacSha256(master_key, {access_key_id})).substr(0, kSecretCharacters);
}

}  // namespace penstock::sqs_keys
