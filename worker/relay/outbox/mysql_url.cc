#include "worker/relay/outbox/mysql_url.h"

#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_split.h"
#include "common/percent_encoding.h"
#include "common/server_url.h"
#include "common/status.h"

namespace penstock::relay::outbox {
namespace {

absl::Status ReadParameters(const std::string& query, MysqlUrl* url) {
  const std::map<std::string, std::string*> paths = {
      {"socket", &url->socket}, {"tls_ca", &url->tls_ca}, {"tls_cert", &url->tls_cert}, {"tls_key", &url->tls_key}};
  for (const absl::string_view parameter : absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> pair = absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    if (paths.contains(pair.first)) {
      *paths.at(pair.first) = PercentDecode(pair.second);
    } else if (parameter == "tls=verify_ca") {
      url->verify_host = false;
    } else if (parameter != "tls=true") {
      return absl::InvalidArgumentError(
          "invalid URL parameter; expected tls=true, tls=verify_ca, tls_ca, tls_cert, tls_key or socket");
    }
    if (pair.first.starts_with("tls")) url->tls = true;
  }
  if (!url->verify_host && url->tls_ca.empty()) {
    return absl::InvalidArgumentError("invalid URL; tls=verify_ca requires tls_ca");
  }
  if (url->tls_cert.empty() == url->tls_key.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError("invalid URL; set both tls_cert and tls_key, or neither");
}

}  // namespace

absl::StatusOr<MysqlUrl> ParseMysqlUrl(const std::string& text) {
  const std::optional<ServerUrl> parts = ServerUrl::Parse(text);
  if (!parts || (parts->scheme != "mysql" && parts->scheme != "mariadb") || HasAmbiguousCredentials(text) ||
      parts->user.empty() || parts->path.empty() || parts->path.find('/') != std::string::npos) {
    return absl::InvalidArgumentError(
        "invalid URL; expected mysql://USER:PASSWORD@HOST:PORT/DATABASE, with a port from 1 to 65535 and special "
        "characters percent-encoded");
  }
  MysqlUrl url;
  url.user = parts->user;
  url.password = parts->password;
  url.host = parts->host;
  if (parts->port != 0) url.port = static_cast<unsigned int>(parts->port);
  url.database = PercentDecode(parts->path);
  RETURN_IF_ERROR(ReadParameters(parts->query.value_or(""), &url));
  if (!url.socket.empty() && url.host != "localhost") {
    return absl::InvalidArgumentError("invalid URL; with a socket, the host must be localhost");
  }
  return url;
}

}  // namespace penstock::relay::outbox
