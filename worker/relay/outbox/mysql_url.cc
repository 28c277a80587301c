#include "worker/relay/outbox/mysql_url.h"

#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/percent_encoding.h"
#include "common/status.h"
#include "re2/re2.h"

namespace penstock::relay::outbox {
namespace {

absl::Status ReadParameters(const std::string& query, MysqlUrl* url) {
  const std::map<std::string, std::string*> paths = {
      {"socket", &url->socket}, {"tls_ca", &url->tls_ca}, {"tls_cert", &url->tls_cert}, {"tls_key", &url->tls_key}};
  for (const absl::string_view parameter : absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> pair = absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    if (paths.contains(pair.first)) {
      *paths.at(pair.first) = PercentDecode(pair.second);
    } else if (parameter != "tls=true") {
      return absl::InvalidArgumentError(
          "invalid URL parameter; expected tls=true, tls_ca, tls_cert, tls_key or socket");
    }
    if (pair.first.starts_with("tls")) url->tls = true;
  }
  if (url->tls_cert.empty() == url->tls_key.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError("invalid URL; set both tls_cert and tls_key, or neither");
}

}  // namespace

absl::StatusOr<MysqlUrl> ParseMysqlUrl(const std::string& text) {
  const RE2 pattern(R"re((?:mysql|mariadb)://([^:@/]+)(?::([^@/]*))?@)re"
                    R"re(([\w.-]+|\[[[:xdigit:]:.]+\])(?::(\d+))?/([^@/?]+)(?:\?([^@]*))?)re");
  MysqlUrl url;
  std::string port, query;
  if (!HasValidPercentEscapes(text) ||
      !RE2::FullMatch(text, pattern, &url.user, &url.password, &url.host, &port, &url.database, &query)) {
    return absl::InvalidArgumentError(
        "invalid URL; expected mysql://USER:PASSWORD@HOST:PORT/DATABASE, with special characters percent-encoded");
  }
  if (!port.empty() && (!absl::SimpleAtoi(port, &url.port) || url.port < 1 || url.port > 65'535)) {
    return absl::InvalidArgumentError("invalid URL; the port must be 1 to 65535");
  }
  if (url.host.starts_with('[')) url.host = url.host.substr(1, url.host.size() - 2);
  for (std::string* part : {&url.user, &url.password, &url.database}) *part = PercentDecode(*part);
  RETURN_IF_ERROR(ReadParameters(query, &url));
  if (!url.socket.empty() && url.host != "localhost") {
    return absl::InvalidArgumentError("invalid URL; with a socket, the host must be localhost");
  }
  return url;
}

}  // namespace penstock::relay::outbox
