#include "common/crypto/digest.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/md5.h>
#include <openssl/sha.h>

#include <cstdio>
#include <cstdlib>
#include <memory>

#include "absl/strings/escaping.h"

namespace penstock {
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

// Never null: with a null key, EVP_MAC_init would reuse the previous key.
const unsigned char* BytesOf(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.empty() ? "" : text.data());
}

unsigned char* BufferOf(std::string* digest) { return reinterpret_cast<unsigned char*>(digest->data()); }

void Require(bool computed) {
  if (computed) return;
  std::fputs("OpenSSL cannot compute a digest\n", stderr);
  std::abort();
}

}  // namespace

std::string Sha256(std::string_view data) {
  std::string digest(kSha256Bytes, '\0');
  Require(SHA256(BytesOf(data), data.size(), BufferOf(&digest)) != nullptr);
  return digest;
}

std::string HmacSha256(std::string_view key, std::initializer_list<std::string_view> parts) {
  // Looking up the algorithms takes longer than signing a small request.
  thread_local const MacContext context = NewMacContext();
  Require(context != nullptr && EVP_MAC_init(context.get(), BytesOf(key), key.size(), nullptr) == 1);
  for (const std::string_view part : parts) Require(EVP_MAC_update(context.get(), BytesOf(part), part.size()) == 1);
  std::string digest(kSha256Bytes, '\0');
  size_t size = 0;
  Require(EVP_MAC_final(context.get(), BufferOf(&digest), &size, digest.size()) == 1);
  return digest;
}

std::string HexSha256(std::string_view data) { return absl::BytesToHexString(Sha256(data)); }

std::string HexMd5(std::string_view data) {
  unsigned char digest[MD5_DIGEST_LENGTH];
  // Its replacement, EVP_Digest, allocates and fails in FIPS mode. This is only a checksum.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  MD5(BytesOf(data), data.size(), digest);
#pragma GCC diagnostic pop
  return absl::BytesToHexString({reinterpret_cast<const char*>(digest), sizeof(digest)});
}

Sha256Stream::Sha256Stream()
    : context_(EVP_MD_CTX_new(), [](void* context) { EVP_MD_CTX_free(static_cast<EVP_MD_CTX*>(context)); }) {
  Require(context_ != nullptr &&
          EVP_DigestInit_ex(static_cast<EVP_MD_CTX*>(context_.get()), EVP_sha256(), nullptr) == 1);
}

void Sha256Stream::Update(std::string_view data) {
  Require(EVP_DigestUpdate(static_cast<EVP_MD_CTX*>(context_.get()), BytesOf(data), data.size()) == 1);
}

std::string Sha256Stream::FinishHex() {
  std::string digest(kSha256Bytes, '\0');
  Require(EVP_DigestFinal_ex(static_cast<EVP_MD_CTX*>(context_.get()), BufferOf(&digest), nullptr) == 1);
  return absl::BytesToHexString(digest);
}

bool ConstantTimeEquals(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace penstock
