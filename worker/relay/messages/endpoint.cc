#include "worker/relay/messages/endpoint.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <optional>
#include <string_view>

#include "common/percent_encoding.h"
#include "common/server_url.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/secret.h"

namespace penstock::relay::messages {
namespace {

std::optional<Endpoint> ParseUrl(std::string_view text, const std::string& scheme) {
  const std::optional<ServerUrl> url = ServerUrl::Parse(text);
  if (!url || (url->scheme != scheme && url->scheme != scheme + "s")) return std::nullopt;
  if (url->query || url->path.find_first_of("# \n") != std::string::npos) return std::nullopt;
  return Endpoint{.tls = url->scheme != scheme,
                  .user = url->user,
                  .password = url->password,
                  .host = url->host,
                  .port = url->port,
                  .path = PercentDecode(url->path)};
}

absl::Status CheckLoaded(int result, std::string_view what) {
  if (result == 1) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format("cannot load {}: {}", what, TakeTlsError()));
}

}  // namespace

void EndpointOptions::Declare(OptionSet& set) {
  set.Text({.path = scheme + ".url", .what = "The server's URL, without credentials other than the user."}, &url);
  set.Text({.path = scheme + ".url_file", .what = "A file that contains the URL."}, &url_file);
  set.Text({.path = scheme + ".password_file", .what = "A file that contains the password."}, &password_file);
  set.Text({.path = scheme + ".tls.ca", .what = "The CA certificates that verify the server."}, &ca_file);
  set.Text({.path = scheme + ".tls.cert", .what = "The client certificate."}, &cert_file);
  set.Text({.path = scheme + ".tls.key", .what = "The client certificate's private key."}, &key_file);
}

void EndpointOptions::Validate(EntryReader& reader) const {
  const absl::StatusOr<Endpoint> endpoint = Resolve();
  if (!endpoint.ok()) return reader.RequireOk(endpoint.status(), scheme);
  if (endpoint->tls) {
    const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
    reader.RequireOk(ConfigureTls(context.get(), endpoint->host), scheme + ".tls");
  }
}

absl::StatusOr<Endpoint> EndpointOptions::Resolve() const {
  if (url.empty() == url_file.empty()) return absl::InvalidArgumentError("set either url or url_file");
  std::string text = url;
  if (!url_file.empty()) {
    ASSIGN_OR_RETURN(text, ReadSecret("url_file", url_file));
  }
  std::optional<Endpoint> endpoint = ParseUrl(text, scheme);
  if (!endpoint) {
    return absl::InvalidArgumentError(fmt::format(
        "invalid URL; expected {}[s]://[USER[:PASSWORD]@]HOST[:PORT][/PATH] with percent-encoding", scheme));
  }
  if (!endpoint->password.empty() && (!url.empty() || !password_file.empty())) {
    return absl::InvalidArgumentError("the password must be either in url_file or in password_file");
  }
  if (!endpoint->tls && !(ca_file.empty() && cert_file.empty() && key_file.empty())) {
    return absl::InvalidArgumentError(fmt::format("the tls options require a URL with {}s://", scheme));
  }
  if (!password_file.empty()) {
    ASSIGN_OR_RETURN(endpoint->password, ReadSecret("password_file", password_file));
  }
  return *std::move(endpoint);
}

absl::Status EndpointOptions::ConfigureTls(SSL_CTX* context, const std::string& host) const {
  if (context == nullptr) return absl::InternalError("cannot set up TLS: " + TakeTlsError());
  if (cert_file.empty() != key_file.empty()) return absl::InvalidArgumentError("set both tls.cert and tls.key");
  ERR_clear_error();
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
  // An encrypted key must fail instead of prompting on the terminal.
  SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return 0; });
  if (ca_file.empty()) {
    RETURN_IF_ERROR(CheckLoaded(SSL_CTX_set_default_verify_paths(context), "the system's CA certificates"));
  } else {
    RETURN_IF_ERROR(CheckLoaded(SSL_CTX_load_verify_locations(context, ca_file.c_str(), nullptr), "tls.ca"));
  }
  if (!cert_file.empty()) {
    RETURN_IF_ERROR(CheckLoaded(SSL_CTX_use_certificate_chain_file(context, cert_file.c_str()), "tls.cert"));
    RETURN_IF_ERROR(CheckLoaded(SSL_CTX_use_PrivateKey_file(context, key_file.c_str(), SSL_FILETYPE_PEM), "tls.key"));
  }
  X509_VERIFY_PARAM* verify = SSL_CTX_get0_param(context);
  if (X509_VERIFY_PARAM_set1_ip_asc(verify, host.c_str()) == 1) return absl::OkStatus();
  return CheckLoaded(X509_VERIFY_PARAM_set1_host(verify, host.data(), host.size()), "the host name");
}

std::string TakeTlsError() {
  const auto code = ERR_get_error();
  ERR_clear_error();
  if (code == 0) return "";
  if (ERR_GET_LIB(code) == ERR_LIB_SYS) return std::strerror(ERR_GET_REASON(code));
  const char* reason = ERR_reason_error_string(code);
  return reason != nullptr ? reason : "unknown TLS error";
}

}  // namespace penstock::relay::messages
