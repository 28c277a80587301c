#include "worker/daemon/push/hmac.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include <memory>

namespace penstock::push {
namespace {

using MacContext = std::unique_ptr<EVP_MAC_CTX, void (*)(EVP_MAC_CTX*)>;

// Null on failure.
MacContext NewMacContext() {
  const std::unique_ptr<EVP_MAC, void (*)(EVP_MAC*)> mac(EVP_MAC_fetch(nullptr, "HMAC", nullptr), EVP_MAC_free);
  MacContext context(mac == nullptr ? nullptr : EVP_MAC_CTX_new(mac.get()), EVP_MAC_CTX_free);
  char digest[] = "SHA256";
  const OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0),
                                   OSSL_PARAM_construct_end()};
  if (context != nullptr && EVP_MAC_CTX_set_params(context.get(), parameters) != 1) context.reset();
  return context;
}

const unsigned char* BytesOf(std::string_view text) { return reinterpret_cast<const unsigned char*>(text.data()); }

}  // namespace

absl::StatusOr<std::string> HmacSha256(std::string_view key, std::initializer_list<std::string_view> parts) {
  // Looking up the algorithms takes longer than signing a small request.
  thread_local const MacContext context = NewMacContext();
  bool ok = context != nullptr && EVP_MAC_init(context.get(), BytesOf(key), key.size(), nullptr) == 1;
  for (const std::string_view part : parts) ok = ok && EVP_MAC_update(context.get(), BytesOf(part), part.size()) == 1;
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  size_t size = 0;
  ok = ok && EVP_MAC_final(context.get(), reinterpret_cast<unsigned char*>(digest.data()), &size, digest.size()) == 1;
  if (!ok) return absl::InternalError("OpenSSL cannot compute HMAC-SHA256");
  return digest;
}

}  // namespace penstock::push
