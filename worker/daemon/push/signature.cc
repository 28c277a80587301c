#include "worker/daemon/push/signature.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/input.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::push {
namespace {

constexpr size_t kSecretFileBytesMax = 4 << 10;
constexpr size_t kKeyBytesMin = 16;

}  // namespace

absl::StatusOr<std::vector<std::string>> ReadSigningKeys(const std::string& path) {
  const absl::StatusOr<std::string> text = ReadFile(path, kSecretFileBytesMax);
  if (!text.ok()) return Annotate(text.status(), "cannot read " + path);
  std::vector<std::string> keys;
  int number = 0;
  for (absl::string_view line : absl::StrSplit(*text, '\n')) {
    ++number;
    line = absl::StripAsciiWhitespace(line);
    if (line.empty() || line.front() == '#') continue;
    std::string& key = keys.emplace_back();
    if (!absl::ConsumePrefix(&line, "whsec_") || !absl::Base64Unescape(line, &key) || key.size() < kKeyBytesMin) {
      return absl::InvalidArgumentError(fmt::format(
          "{}:{}: expected whsec_ followed by at least {} random bytes in Base64", path, number, kKeyBytesMin));
    }
  }
  if (keys.empty()) return absl::InvalidArgumentError(path + " contains no secret");
  return keys;
}

absl::StatusOr<std::string> SignWebhook(const std::vector<std::string>& keys, std::string_view id, int64_t timestamp,
                                        std::string_view body) {
  std::string content = fmt::format("{}.{}.", id, timestamp);
  content += body;
  std::string signatures;
  for (const std::string& key : keys) {
    std::string digest(SHA256_DIGEST_LENGTH, '\0');
    if (HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
             reinterpret_cast<const unsigned char*>(content.data()), content.size(),
             reinterpret_cast<unsigned char*>(digest.data()), nullptr) == nullptr) {
      return absl::InternalError("OpenSSL cannot compute HMAC-SHA256");
    }
    signatures.append(signatures.empty() ? "v1," : " v1,").append(absl::Base64Escape(digest));
  }
  return signatures;
}

}  // namespace penstock::push
