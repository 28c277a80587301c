#include <mysql.h>

#include <string_view>
#include <utility>

#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/outbox/database.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {
namespace {

const char* NullIfEmpty(const std::string& text) { return text.empty() ? nullptr : text.c_str(); }

class MysqlDatabase final : public Database {
 public:
  absl::Status Connect(const MysqlUrl& url) {
    static const bool initialized = mysql_library_init(0, nullptr, nullptr) == 0;
    if (initialized) connection_.reset(mysql_init(nullptr));
    if (connection_ == nullptr) return absl::InternalError("cannot initialize the MariaDB client library");
    // From version 3.4, disabling the check of the host name also disables that of the CA.
    if (!url.verify_host && !std::string_view(mysql_get_client_info()).starts_with("3.3.")) {
      return absl::FailedPreconditionError(
          fmt::format("MySQL: tls=verify_ca needs MariaDB Connector/C 3.3, not {}; use the relay's container image",
                      mysql_get_client_info()));
    }
    if (!SetOptions(url) || mysql_real_connect(connection_.get(), url.host.c_str(), url.user.c_str(),
                                               url.password.c_str(), url.database.c_str(), url.port,
                                               NullIfEmpty(url.socket), CLIENT_MULTI_STATEMENTS) == nullptr) {
      return LastError();
    }
    if (url.tls && mysql_get_ssl_cipher(connection_.get()) == nullptr) {
      return absl::FailedPreconditionError("MySQL: the server does not support TLS");
    }
    // REPEATABLE READ would lock gaps, and so block the application's inserts.
    return Query("SET autocommit = 1; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").status();
  }

  absl::Status CheckPrimary() override {
    // Aurora's replicas set only innodb_read_only.
    ASSIGN_OR_RETURN(const SqlRows rows, Query("SELECT @@read_only, @@innodb_read_only"));
    const auto is_off = [](const std::string& setting) { return setting == "0" || setting == "OFF"; };
    if (is_off(rows.at(0).at(0)) && is_off(rows.at(0).at(1))) return absl::OkStatus();
    return BlindError("MySQL: the server is read-only; connect to the primary");
  }

  absl::StatusOr<std::string> ServerId() override {
    ASSIGN_OR_RETURN(const SqlRows rows, Query("SELECT concat_ws(' ', @@hostname, @@port, @@server_id, database())"));
    return rows.at(0).at(0);
  }

  absl::StatusOr<SqlRows> Query(const std::string& sql) override {
    if (mysql_real_query(connection_.get(), sql.data(), sql.size()) != 0) return LastError();
    SqlRows rows;
    while (true) {
      if (mysql_field_count(connection_.get()) > 0) RETURN_IF_ERROR(AppendRows(&rows));
      const int next = mysql_next_result(connection_.get());
      if (next > 0) return LastError();
      if (next < 0) return rows;
    }
  }

  absl::StatusOr<SqlRows> Commit(const std::string& statements) override {
    return Query(fmt::format("START TRANSACTION; {} COMMIT", statements));
  }

 private:
  absl::Status LastError() const {
    return absl::UnavailableError(fmt::format("MySQL: {}", mysql_error(connection_.get())));
  }

  bool SetOptions(const MysqlUrl& url) {
    const unsigned int connect_seconds = 10;
    const unsigned int io_seconds = 20;
    const unsigned int local_infile = 0;
    const unsigned int protocol = url.socket.empty() ? MYSQL_PROTOCOL_TCP : MYSQL_PROTOCOL_SOCKET;
    const auto tls = static_cast<my_bool>(url.tls);
    const auto verify_host = static_cast<my_bool>(url.tls && url.verify_host);
    const std::pair<mysql_option, const void*> options[] = {
        {MYSQL_OPT_CONNECT_TIMEOUT, &connect_seconds},
        {MYSQL_OPT_READ_TIMEOUT, &io_seconds},
        {MYSQL_OPT_WRITE_TIMEOUT, &io_seconds},
        {MYSQL_OPT_LOCAL_INFILE, &local_infile},
        {MYSQL_OPT_PROTOCOL, &protocol},
        {MYSQL_SET_CHARSET_NAME, "utf8mb4"},
        {MYSQL_OPT_SSL_ENFORCE, &tls},
        {MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify_host},
        // An empty fingerprint is not compared, but keeps the library from logging in to a server without TLS.
        {MARIADB_OPT_TLS_PEER_FP, url.verify_host ? nullptr : ""},
        {MYSQL_OPT_SSL_CA, NullIfEmpty(url.tls_ca)},
        {MYSQL_OPT_SSL_CERT, NullIfEmpty(url.tls_cert)},
        {MYSQL_OPT_SSL_KEY, NullIfEmpty(url.tls_key)},
    };
    for (const auto& [key, value] : options) {
      if (value != nullptr && mysql_options(connection_.get(), key, value) != 0) return false;
    }
    return true;
  }

  absl::Status AppendRows(SqlRows* rows) {
    const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> result(mysql_store_result(connection_.get()),
                                                                          mysql_free_result);
    if (result == nullptr) return LastError();
    while (MYSQL_ROW values = mysql_fetch_row(result.get())) {
      const unsigned long* sizes = mysql_fetch_lengths(result.get());
      SqlRow& row = rows->emplace_back(mysql_num_fields(result.get()));
      for (size_t column = 0; column < row.size(); ++column) {
        if (values[column] != nullptr) row[column].assign(values[column], sizes[column]);
      }
    }
    return absl::OkStatus();
  }

  std::unique_ptr<MYSQL, decltype(&mysql_close)> connection_{nullptr, mysql_close};
};

}  // namespace

absl::StatusOr<std::unique_ptr<Database>> ConnectMysql(const MysqlUrl& url) {
  auto database = std::make_unique<MysqlDatabase>();
  RETURN_IF_ERROR(database->Connect(url));
  return std::unique_ptr<Database>(std::move(database));
}

}  // namespace penstock::relay::outbox
