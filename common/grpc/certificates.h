#ifndef PENSTOCK_COMMON_GRPC_CERTIFICATES_H_
#define PENSTOCK_COMMON_GRPC_CERTIFICATES_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"

struct x509_st;

namespace penstock {

// When a certificate counts.
struct Validity {
  absl::Time from = absl::InfinitePast();
  absl::Time until = absl::InfiniteFuture();
};

using Certificate = std::unique_ptr<x509_st, void (*)(x509_st*)>;

// All that the text has, in its order; what else it has is passed over.
std::vector<Certificate> ReadCertificates(std::string_view pem);

Validity ValidityOf(const x509_st& certificate);
// While all of them count.
Validity ValidityOf(const std::vector<Certificate>& chain);

// "2026-12-01 09:30 UTC"
std::string DateText(absl::Time time);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_CERTIFICATES_H_
