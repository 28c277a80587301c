#include "worker/daemon/push/signature.h"

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/crypto/digest.h"
#include "common/input.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::push {
namespace {

constexpr size_t kSecretFileBytesMax = 4 << 10;
// As the specification requires.
constexpr size_t kKeyBytesMin = 24;
constexpr size_t kKeyBytesMax = 64;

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
    if (!absl::ConsumePrefix(&line, "whsec_") || !absl::Base64Unescape(line, &key) || key.size() < kKeyBytesMin ||
        key.size() > kKeyBytesMax) {
      return absl::InvalidArgumentError(
          fmt::format("{}:{}: expected whsec_ followed by {} to {} random bytes in Base64", path, number, kKeyBytesMin,
                      kKeyBytesMax));
    }
  }
  if (keys.empty()) return absl::InvalidArgumentError(path + " contains no secret");
  return keys;
}

std::string SignWebhook(const std::vector<std::string>& keys, std::string_view id, int64_t timestamp,
                        std::string_view body) {
  const std::string prefix = fmt::format("{}.{}.", id, timestamp);
  std::string signatures;
  for (const std::string& key : keys) {
    const std::string digest = HmacSha256(key, {prefix, body});
    signatures.append(signatures.empty() ? "v1," : " v1,").append(absl::Base64Escape(digest));
  }
  return signatures;
}

}  // namespace penstock::push
