#include "broker/api/access/signing_key.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "common/crypto/digest.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

constexpr size_t kSigningKeyBytes = 32;
constexpr size_t kSignatureBytes = 18;

}  // namespace

SigningKey::SigningKey(ApiContext& context) : context_(context), key_(RandomBytes(kSigningKeyBytes)) {}

void SigningKey::Read(const StoreReader& store) {
  const absl::StatusOr<records::SigningKeyRecord> record = GetRecord<records::SigningKeyRecord>(
      store, Family::kMeta, Keys(context_.partition).OfApi(ApiRecord::kSigningKey, ""));
  if (!record.ok() && !absl::IsNotFound(record.status())) {
    LogFor("api").error("cannot read the signing key, so existing signed URLs are invalid: {}",
                        ToStd(record.status().message()));
  }
  MutexLock lock(mu_);
  stored_ = record.ok();
  if (stored_) key_ = record->key();
}

void SigningKey::Keep(std::function<void(const absl::Status&)> done) {
  records::SigningKeyRecord record;
  {
    MutexLock lock(mu_);
    if (!stored_) record.set_key(key_);
  }
  if (record.key().empty()) return done(absl::OkStatus());
  Ask(context_.door, context_.tickets,
      PutRecordsCommand{{}, ApiRecord::kSigningKey, {{"", record.SerializeAsString()}}}, kSmallCommandBytes,
      [this, done = std::move(done)](const Reply& reply) {
        {
          MutexLock lock(mu_);
          stored_ |= reply.status.ok();
        }
        done(reply.status);
      });
}

std::string SigningKey::Sign(std::string_view purpose, std::string_view text) const {
  MutexLock lock(mu_);
  return HmacSha256(key_, {purpose, std::string_view("\0", 1), text}).substr(0, kSignatureBytes);
}

std::string SigningKey::Seal(std::string_view purpose, std::string_view text) const {
  return absl::WebSafeBase64Escape(Sign(purpose, text) + std::string(text));
}

std::optional<std::string> SigningKey::Unseal(std::string_view purpose, std::string_view sealed) const {
  std::string bytes;
  if (!absl::WebSafeBase64Unescape(ToAbsl(sealed), &bytes) || bytes.size() < kSignatureBytes) return std::nullopt;
  std::string text = bytes.substr(kSignatureBytes);
  if (!ConstantTimeEquals(bytes.substr(0, kSignatureBytes), Sign(purpose, text))) return std::nullopt;
  return text;
}

}  // namespace penstock::broker
