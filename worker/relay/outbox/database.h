#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_DATABASE_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_DATABASE_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/relay/outbox/mysql_url.h"

namespace penstock::relay::outbox {

// NULL is an empty string.
using SqlRow = std::vector<std::string>;
using SqlRows = std::vector<SqlRow>;

// A connection to a primary, used by one thread. No transaction outlasts a call. Discard it after an error.
class Database {
 public:
  virtual ~Database() = default;
  // Runs a SELECT, which sees all earlier commits and no uncommitted rows. Text is in the database's encoding.
  virtual absl::StatusOr<SqlRows> Query(const std::string& sql) = 0;
  // Runs statements, each ending with a semicolon, in one durable transaction. Returns the rows of a SELECT.
  virtual absl::StatusOr<SqlRows> Commit(const std::string& statements) = 0;
  // Converts text that Query returned. Text without an equivalent is returned unchanged.
  virtual absl::StatusOr<std::string> ToUtf8(std::string text) { return text; }
  // Fails if a failover has made the server a replica without closing the connection.
  virtual absl::Status CheckPrimary() = 0;
  // Equal for connections to one database on one server. Empty if there is no server.
  virtual absl::StatusOr<std::string> ServerId() { return std::string(); }
  // Whether row-level security may hide some rows of the table, whose name is quoted.
  virtual absl::StatusOr<bool> MayHideRows(const std::string& /*table*/) { return false; }
};

// Validates a libpq URL or connection string. Errors do not quote it.
absl::StatusOr<bool> PostgresUrlHasPassword(const std::string& url);

// A nonempty `password` overrides the URL's. Calls return Cancelled soon after `cancelled` returns true.
absl::StatusOr<std::unique_ptr<Database>> ConnectPostgres(const std::string& url, const std::string& password,
                                                          std::function<bool()> cancelled);
absl::StatusOr<std::unique_ptr<Database>> ConnectMysql(const MysqlUrl& url);
// Does not create the file.
absl::StatusOr<std::unique_ptr<Database>> OpenSqlite(const std::string& path);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_DATABASE_H_
