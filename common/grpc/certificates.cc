#include "common/grpc/certificates.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <algorithm>

namespace penstock {
namespace {

// `otherwise`: it cannot be read.
absl::Time ToTime(const ASN1_TIME* time, absl::Time otherwise) {
  tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? absl::FromTM(parts, absl::UTCTimeZone()) : otherwise;
}

}  // namespace

std::vector<Certificate> ReadCertificates(std::string_view pem) {
  std::vector<Certificate> found;
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())),
                                                       BIO_free);
  while (X509* certificate = PEM_read_bio_X509(text.get(), nullptr, nullptr, nullptr)) {
    found.emplace_back(certificate, X509_free);
  }
  ERR_clear_error();  // the end of the text is one
  return found;
}

Validity ValidityOf(const x509_st& certificate) {
  return {ToTime(X509_get0_notBefore(&certificate), absl::InfinitePast()),
          ToTime(X509_get0_notAfter(&certificate), absl::InfiniteFuture())};
}

Validity ValidityOf(const std::vector<Certificate>& chain) {
  Validity all;
  for (const Certificate& certificate : chain) {
    const Validity one = ValidityOf(*certificate);
    all.from = std::max(all.from, one.from);
    all.until = std::min(all.until, one.until);
  }
  return all;
}

std::string DateText(absl::Time time) { return absl::FormatTime("%Y-%m-%d %H:%M UTC", time, absl::UTCTimeZone()); }

}  // namespace penstock
