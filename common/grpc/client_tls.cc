#include "common/grpc/client_tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <cstdlib>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "common/grpc/certificates.h"
#include "common/input.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr size_t kFileMax = 1 << 20;  // five times Debian's CA bundle

std::string TlsVariable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

TlsFile FileFromVariable(const char* name) { return {name, TlsVariable(name)}; }

absl::Status Read(TlsFile* file) {
  if (file->path.empty()) return absl::OkStatus();
  absl::StatusOr<std::string> text = ReadFile(file->path, kFileMax);
  if (!text.ok()) {
    return absl::InvalidArgumentError(
        fmt::format("{}: cannot read {}: {}", file->option, file->path, ToStd(text.status().message())));
  }
  if (text->empty()) return absl::InvalidArgumentError(fmt::format("{}: {} is empty", file->option, file->path));
  file->text = *std::move(text);
  return absl::OkStatus();
}

bool KeyMatchesCertificate(const ClientTls& tls) {
  const std::vector<Certificate> chain = ReadCertificates(tls.certificate.text);
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(
      BIO_new_mem_buf(tls.key.text.data(), static_cast<int>(tls.key.text.size())), BIO_free);
  char no_password[] = "";  // OpenSSL would prompt for one
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      PEM_read_bio_PrivateKey(text.get(), nullptr, nullptr, no_password), EVP_PKEY_free);
  const bool matches = !chain.empty() && key != nullptr && X509_check_private_key(chain[0].get(), key.get()) == 1;
  ERR_clear_error();
  return matches;
}

}  // namespace

absl::StatusOr<std::optional<bool>> TlsEnabledByEnvironment() {
  const std::string value = absl::AsciiStrToLower(TlsVariable("PENSTOCK_TLS"));
  if (value.empty()) return std::optional<bool>();
  if (value == "1" || value == "true") return std::optional(true);
  if (value == "0" || value == "false") return std::optional(false);
  return absl::InvalidArgumentError(fmt::format("PENSTOCK_TLS: expected 1, true, 0 or false, got '{}'", value));
}

absl::StatusOr<ClientTls> ResolveClientTls(const ClientTls& configured) {
  ClientTls tls = configured;
  if (!configured.enabled.has_value() && !configured.has_settings()) {
    ASSIGN_OR_RETURN(const std::optional<bool> enabled, TlsEnabledByEnvironment());
    tls = {FileFromVariable("PENSTOCK_TLS_CA"), FileFromVariable("PENSTOCK_TLS_CERT"),
           FileFromVariable("PENSTOCK_TLS_KEY"), TlsVariable("PENSTOCK_TLS_SERVER_NAME"), enabled};
    if (!tls.on()) return configured;
  }
  if (!tls.on() && tls.has_settings()) {
    return absl::InvalidArgumentError("tls: is false, but a TLS file or server name is set; remove one of the two");
  }
  if (tls.certificate.path.empty() != tls.key.path.empty()) {
    return absl::InvalidArgumentError(
        fmt::format("set both {} and {}, or neither", tls.certificate.option, tls.key.option));
  }
  // gRPC ignores OpenSSL's variable for the system's roots.
  if (TlsFile roots = FileFromVariable("SSL_CERT_FILE");
      tls.on() && tls.authorities.path.empty() && !roots.path.empty()) {
    tls.authorities = std::move(roots);
  }
  return tls;
}

absl::Status ReadTlsFiles(ClientTls* tls) {
  for (TlsFile* file : {&tls->authorities, &tls->certificate, &tls->key}) RETURN_IF_ERROR(Read(file));
  for (const TlsFile* file : {&tls->authorities, &tls->certificate}) {
    if (!file->path.empty() && ReadCertificates(file->text).empty()) {
      return absl::InvalidArgumentError(fmt::format("{}: {} contains no PEM certificate", file->option, file->path));
    }
  }
  if (tls->key.path.empty() || KeyMatchesCertificate(*tls)) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format("{}: {} is not the unencrypted PEM key of the certificate {}",
                                                tls->key.option, tls->key.path, tls->certificate.path));
}

}  // namespace penstock
