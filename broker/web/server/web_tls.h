#ifndef PENSTOCK_BROKER_WEB_SERVER_WEB_TLS_H_
#define PENSTOCK_BROKER_WEB_SERVER_WEB_TLS_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/rpc/guard/tls_files.h"

struct gnutls_certificate_credentials_st;

namespace penstock::broker {

// TLS of the web port, from the same files as that of the gRPC port. It is GnuTLS, because libmicrohttpd is built on
// that. Of the web server's thread.
class WebTls {
 public:
  // InvalidArgument: the files are no good.
  static absl::StatusOr<std::unique_ptr<WebTls>> Open(TlsOptions options);

  // Gives a new session the certificate as it is now, and has it demand the client's, if there is an authority for
  // those. What is returned must outlive the session's use. Null: it cannot be set up.
  std::shared_ptr<const void> SetUp(void* session);

  // Alternative names, then the common name. None: the client was not asked for a certificate.
  static std::vector<std::string> NamesOfClient(void* session);
  // Whether the session has sent all bytes without waiting.
  static bool Send(void* session, std::string_view bytes);

 private:
  explicit WebTls(TlsOptions options) : options_(std::move(options)) {}
  // After an error the last files that were good stay in force.
  absl::Status Read();

  const TlsOptions options_;
  std::shared_ptr<gnutls_certificate_credentials_st> credentials_;
  absl::Duration read_at_;
  bool complained_ = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_SERVER_WEB_TLS_H_
