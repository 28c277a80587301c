#include "common/grpc/tls_problem.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <memory>
#include <vector>

#include "absl/strings/str_join.h"
#include "common/clock.h"
#include "common/grpc/certificates.h"
#include "common/grpc/resolve.h"
#include "common/grpc/timed_wire.h"
#include "fmt/format.h"

namespace penstock {
namespace {

using Context = std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)>;

bool IsAddress(const std::string& host) {
  in6_addr bytes;
  return inet_pton(AF_INET, host.c_str(), &bytes) == 1 || inet_pton(AF_INET6, host.c_str(), &bytes) == 1;
}

Context MakeContext(const ClientTls& tls) {
  Context context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  // As gRPC does: an authority need not be the last one of its chain.
  X509_STORE_set_flags(SSL_CTX_get_cert_store(context.get()), X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_TRUSTED_FIRST);
  if (tls.authorities.path.empty()) SSL_CTX_set_default_verify_paths(context.get());
  for (const Certificate& authority : ReadCertificates(tls.authorities.text)) {
    X509_STORE_add_cert(SSL_CTX_get_cert_store(context.get()), authority.get());
  }
  const std::vector<Certificate> chain = ReadCertificates(tls.certificate.text);
  if (chain.empty()) return context;
  SSL_CTX_use_certificate(context.get(), chain[0].get());
  for (size_t i = 1; i < chain.size(); ++i) SSL_CTX_add1_chain_cert(context.get(), chain[i].get());
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(
      BIO_new_mem_buf(tls.key.text.data(), static_cast<int>(tls.key.text.size())), BIO_free);
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      PEM_read_bio_PrivateKey(text.get(), nullptr, nullptr, nullptr), EVP_PKEY_free);
  if (key != nullptr) SSL_CTX_use_PrivateKey(context.get(), key.get());
  return context;
}

// When the broker's certificate counts, with those that vouch for it.
Validity ValidityOfChain(SSL* connection) {
  std::vector<Certificate> chain;
  const STACK_OF(X509)* verified = SSL_get0_verified_chain(connection);
  for (int i = 0; i < sk_X509_num(verified); ++i) {
    X509* certificate = sk_X509_value(verified, i);
    X509_up_ref(certificate);
    chain.emplace_back(certificate, X509_free);
  }
  return ValidityOf(chain);
}

// "localhost, 127.0.0.1"; the common name counts only where there is nothing else.
std::string NamesIn(X509* certificate) {
  std::vector<std::string> names;
  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> all(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
      GENERAL_NAMES_free);
  for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(all.get(), i);
    if (name->type == GEN_DNS) {
      names.emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(name->d.dNSName)),
                         static_cast<size_t>(ASN1_STRING_length(name->d.dNSName)));
    } else if (name->type == GEN_IPADD) {
      char text[INET6_ADDRSTRLEN] = "";
      const int family = ASN1_STRING_length(name->d.iPAddress) == 4 ? AF_INET : AF_INET6;
      if (inet_ntop(family, ASN1_STRING_get0_data(name->d.iPAddress), text, sizeof(text)) != nullptr) {
        names.emplace_back(text);
      }
    }
  }
  char common[256] = "";
  if (names.empty() &&
      X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, common, sizeof(common)) > 0) {
    names.emplace_back(common);
  }
  return names.empty() ? "no host names" : absl::StrJoin(names, ", ");
}

std::string IssuerOf(X509* certificate) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(BIO_new(BIO_s_mem()), BIO_free);
  X509_NAME_print_ex(text.get(), X509_get_issuer_name(certificate), 0, XN_FLAG_ONELINE & ~ASN1_STRFLGS_ESC_MSB);
  const char* data = nullptr;
  const long size = BIO_get_mem_data(text.get(), &data);
  return {data, static_cast<size_t>(size)};
}

// What is wrong with the broker's certificate; empty: nothing.
std::string ProblemOfCertificate(SSL* connection, const std::string& host, const ClientTls& tls) {
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(SSL_get1_peer_certificate(connection), X509_free);
  if (certificate == nullptr) return "the broker presented no certificate";
  switch (const long problem = SSL_get_verify_result(connection)) {
    case X509_V_OK:
      break;
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return fmt::format("the broker's certificate expired on {}; renew it (tls.cert on the broker)",
                         DateText(ValidityOfChain(connection).until));
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return fmt::format(
          "the broker's certificate is not valid before {}, and the current time is {}; check the system clock",
          DateText(ValidityOfChain(connection).from), DateText(WallNow()));
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return fmt::format("unknown CA: the broker's certificate is signed by {}, which is not in {} ({})",
                         IssuerOf(certificate.get()),
                         tls.authorities.path.empty() ? "the system's root certificates" : tls.authorities.path,
                         tls.authorities.option);
    default:
      return fmt::format("cannot verify the broker's certificate: {}", X509_verify_cert_error_string(problem));
  }
  const bool named = IsAddress(host) ? X509_check_ip_asc(certificate.get(), host.c_str(), 0) == 1
                                     : X509_check_host(certificate.get(), host.c_str(), 0, 0, nullptr) == 1;
  if (named) return "";
  return fmt::format("host name mismatch: the broker's certificate is for {}, not for {}", NamesIn(certificate.get()),
                     host);
}

// What the broker says to the client's certificate, which with TLS 1.3 comes after the handshake; empty: nothing.
std::string ProblemOfClient(const absl::Status& status, SSL* connection, const ClientTls& tls) {
  // gRPC's server often closes the connection without a word; but then it has asked for a certificate.
  const std::string reason(status.message());
  const bool asked = sk_X509_NAME_num(SSL_get0_peer_CA_list(connection)) > 0;
  if (!absl::IsUnavailable(status) || (!asked && reason.find("alert") == std::string::npos)) return "";
  if (tls.certificate.path.empty()) {
    return fmt::format("the broker requires a client certificate ({} and {})", tls.certificate.option, tls.key.option);
  }
  const absl::Time until = ValidityOf(ReadCertificates(tls.certificate.text)).until;
  if (until < WallNow()) {
    return fmt::format("this client's certificate expired on {} ({})", DateText(until), tls.certificate.option);
  }
  return fmt::format("the broker rejected this client's certificate ({}): {}", tls.certificate.option, reason);
}

std::string FindProblem(const std::string& host, const std::string& port, const ClientTls& tls, absl::Duration time,
                        const std::atomic<bool>& stop) {
  TimedWire wire(time, &stop);
  absl::Status connected = absl::UnavailableError("no address");
  for (const sockaddr_storage& address : ResolveHost(host, port, time, stop)) {
    if (!connected.ok()) connected = wire.Connect(address);
  }
  if (!connected.ok()) return "";  // nothing is known of its TLS
  const Context context = MakeContext(tls);
  const std::string& name = tls.server_name.empty() ? host : tls.server_name;
  const absl::Status greeted = wire.StartTls(context.get(), IsAddress(name) ? "" : name);
  if (!tls.on()) {
    if (!greeted.ok()) return "";
    return fmt::format("the broker requires TLS, but this client is not using it; set the CA certificate ({})",
                       tls.authorities.option);
  }
  if (!greeted.ok()) {
    const std::string client = ProblemOfClient(greeted, wire.tls(), tls);
    if (!client.empty()) return client;
    const std::string reason(greeted.message());
    // What a server that speaks HTTP/2 without TLS says first is no TLS of any version.
    if (reason.find("wrong version number") != std::string::npos || reason.find("packet length") != std::string::npos) {
      return fmt::format("the broker does not use TLS, but this client does ({})", tls.authorities.option);
    }
    return fmt::format("TLS handshake with the broker failed: {}", reason);
  }
  const std::string problem = ProblemOfCertificate(wire.tls(), name, tls);
  return problem.empty() ? ProblemOfClient(wire.Receive().status(), wire.tls(), tls) : problem;
}

}  // namespace

std::string TlsProblem(const std::string& host, const std::string& port, const ClientTls& tls, absl::Duration time,
                       const std::atomic<bool>& stop) {
  const std::string problem = FindProblem(host, port, tls, time, stop);
  return problem.empty() ? "" : std::string(kTlsProblem) + problem;
}

}  // namespace penstock
