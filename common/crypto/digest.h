#ifndef PENSTOCK_COMMON_CRYPTO_DIGEST_H_
#define PENSTOCK_COMMON_CRYPTO_DIGEST_H_

// Hashes and signatures. The process aborts if OpenSSL is out of memory or lacks SHA-256, because no result is safe.

#include <cstddef>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>

namespace penstock {

inline constexpr size_t kSha256Bytes = 32;

// These return raw bytes. HmacSha256 signs the concatenation of `parts`.
std::string Sha256(std::string_view data);
std::string HmacSha256(std::string_view key, std::initializer_list<std::string_view> parts);

// These return lowercase hexadecimal digits.
std::string HexSha256(std::string_view data);
std::string HexMd5(std::string_view data);

// The SHA-256 of data that arrives in parts.
class Sha256Stream {
 public:
  Sha256Stream();

  void Update(std::string_view data);
  // Returns lowercase hexadecimal digits. It must be the last call.
  std::string FinishHex();

 private:
  std::unique_ptr<void, void (*)(void*)> context_;
};

// Compares signatures in a time that depends only on their lengths.
bool ConstantTimeEquals(std::string_view a, std::string_view b);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_CRYPTO_DIGEST_H_
