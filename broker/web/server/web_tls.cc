#include "broker/web/server/web_tls.h"

#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

#include <utility>

#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// As the gRPC port: nothing older than TLS 1.2.
constexpr char kPriorities[] = "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1";

absl::Status TlsError(std::string_view files, int code) {
  return absl::InvalidArgumentError(fmt::format("cannot load {}: {}", files, gnutls_strerror(code)));
}

}  // namespace

absl::StatusOr<std::unique_ptr<WebTls>> WebTls::Open(TlsOptions options) {
  std::unique_ptr<WebTls> tls(new WebTls(std::move(options)));
  RETURN_IF_ERROR(tls->Read());
  return tls;
}

absl::Status WebTls::Read() {
  read_at_ = ElapsedNow();
  gnutls_certificate_credentials_t made = nullptr;
  if (const int code = gnutls_certificate_allocate_credentials(&made); code < 0) return TlsError("TLS", code);
  const std::shared_ptr<gnutls_certificate_credentials_st> credentials(made, gnutls_certificate_free_credentials);
  int code = gnutls_certificate_set_x509_key_file(made, options_.certificate_file.c_str(), options_.key_file.c_str(),
                                                  GNUTLS_X509_FMT_PEM);
  if (code < 0) return TlsError("tls.cert and tls.key", code);
  if (!options_.client_ca_file.empty()) {
    code = gnutls_certificate_set_x509_trust_file(made, options_.client_ca_file.c_str(), GNUTLS_X509_FMT_PEM);
    if (code <= 0) return TlsError("tls.client_ca", code < 0 ? code : GNUTLS_E_NO_CERTIFICATE_FOUND);
  }
  credentials_ = credentials;
  return absl::OkStatus();
}

std::shared_ptr<const void> WebTls::SetUp(void* session) {
  if (ElapsedNow() - read_at_ >= options_.refresh_interval) {
    const absl::Status status = Read();
    if (!status.ok() && !complained_)
      LogFor("web").error("keeping the previous certificate: {}", ToStd(status.message()));
    complained_ = !status.ok();
  }
  auto* const tls = static_cast<gnutls_session_t>(session);
  if (gnutls_priority_set_direct(tls, kPriorities, nullptr) < 0 ||
      gnutls_credentials_set(tls, GNUTLS_CRD_CERTIFICATE, credentials_.get()) < 0) {
    return nullptr;
  }
  if (!options_.client_ca_file.empty()) {
    // A certificate that is meant for servers only is no client's. GnuTLS keeps the pointer.
    static char purpose[] = GNUTLS_KP_TLS_WWW_CLIENT;
    static gnutls_typed_vdata_st for_clients = {GNUTLS_DT_KEY_PURPOSE_OID, reinterpret_cast<unsigned char*>(purpose),
                                                0};
    gnutls_certificate_server_set_request(tls, GNUTLS_CERT_REQUIRE);
    gnutls_session_set_verify_cert2(tls, &for_clients, 1, 0);
  }
  return credentials_;
}

bool WebTls::Send(void* session, std::string_view bytes) {
  return gnutls_record_send(static_cast<gnutls_session_t>(session), bytes.data(), bytes.size()) ==
         static_cast<ssize_t>(bytes.size());
}

std::vector<std::string> WebTls::NamesOfClient(void* session) {
  auto* const tls = static_cast<gnutls_session_t>(session);
  unsigned int count = 0;
  const gnutls_datum_t* chain = gnutls_certificate_get_peers(tls, &count);
  gnutls_x509_crt_t certificate = nullptr;
  if (chain == nullptr || gnutls_session_get_verify_cert_status(tls) != 0 || gnutls_x509_crt_init(&certificate) < 0) {
    return {};
  }
  std::vector<std::string> names;
  if (gnutls_x509_crt_import(certificate, chain, GNUTLS_X509_FMT_DER) >= 0) {
    char name[1 << 10];
    for (unsigned int i = 0;; ++i) {
      size_t size = sizeof(name);
      const int kind = gnutls_x509_crt_get_subject_alt_name(certificate, i, name, &size, nullptr);
      if (kind < 0 && kind != GNUTLS_E_SHORT_MEMORY_BUFFER) break;
      if (kind == GNUTLS_SAN_DNSNAME || kind == GNUTLS_SAN_URI || kind == GNUTLS_SAN_RFC822NAME) {
        names.emplace_back(name, size);
      }
    }
    size_t size = sizeof(name);
    if (gnutls_x509_crt_get_dn_by_oid(certificate, GNUTLS_OID_X520_COMMON_NAME, 0, 0, name, &size) >= 0) {
      names.emplace_back(name, size);
    }
  }
  gnutls_x509_crt_deinit(certificate);
  return names;
}

}  // namespace penstock::broker
