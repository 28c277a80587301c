#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_MYSQL_URL_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_MYSQL_URL_H_

#include <string>

#include "absl/status/statusor.h"

namespace penstock::relay::outbox {

struct MysqlUrl {
  std::string user;
  std::string password;
  std::string host;
  unsigned int port = 3306;
  std::string database;

  // Query parameters. Each TLS file implies `tls`.
  std::string socket;
  bool tls = false;
  bool verify_host = true;  // false for tls=verify_ca
  std::string tls_ca;
  std::string tls_cert;
  std::string tls_key;
};

// Parses mysql://USER[:PASSWORD]@HOST[:PORT]/DATABASE[?PARAMETERS]. Errors do not quote the URL.
absl::StatusOr<MysqlUrl> ParseMysqlUrl(const std::string& text);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_MYSQL_URL_H_
