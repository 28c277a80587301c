#include "broker/oidc/cjose_key.h"

#include <cjose/cjose.h>
#include <openssl/err.h>

#include <memory>

namespace penstock::broker::oidc {

// cjose leaves errors in OpenSSL's queue, where they would fail the thread's next TLS operation.
absl::StatusOr<SignatureCheck> ImportCjoseKey(const std::string& jwk) {
  cjose_err import_error = {};
  cjose_jwk_t* const imported = cjose_jwk_import(jwk.data(), jwk.size(), &import_error);
  ERR_clear_error();
  if (imported == nullptr) return absl::InvalidArgumentError("invalid JSON Web Key");
  const std::shared_ptr<cjose_jwk_t> key(imported, cjose_jwk_release);
  return SignatureCheck([key](std::string_view text) {
    // Without an error argument, cjose does not format OpenSSL's message into a static buffer.
    const std::unique_ptr<cjose_jws_t, void (*)(cjose_jws_t*)> jws(cjose_jws_import(text.data(), text.size(), nullptr),
                                                                   cjose_jws_release);
    const bool valid = jws != nullptr && cjose_jws_verify(jws.get(), key.get(), nullptr);
    ERR_clear_error();
    return valid;
  });
}

}  // namespace penstock::broker::oidc
