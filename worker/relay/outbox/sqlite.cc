#include <sqlite3.h>

#include <utility>

#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/outbox/database.h"

namespace penstock::relay::outbox {
namespace {

class SqliteDatabase final : public Database {
 public:
  absl::Status Open(const std::string& path) {
    sqlite3* handle = nullptr;
    const int code = sqlite3_open_v2(path.c_str(), &handle, SQLITE_OPEN_READWRITE, nullptr);
    connection_.reset(handle);
    if (code != SQLITE_OK) return LastError();
    sqlite3_busy_timeout(handle, 10'000);
    ASSIGN_OR_RETURN(const SqlRows encoding, Query("PRAGMA encoding"));
    if (encoding.at(0).at(0) != "UTF-8") return absl::FailedPreconditionError("the database must use UTF-8");
    return Query("PRAGMA synchronous = EXTRA").status();
  }

  absl::StatusOr<SqlRows> Query(const std::string& sql) override {
    int moved = 0;
    if (sqlite3_file_control(connection_.get(), "main", SQLITE_FCNTL_HAS_MOVED, &moved) == SQLITE_OK && moved != 0) {
      return absl::UnavailableError("SQLite: the database file was moved, replaced or deleted");
    }
    sqlite3_stmt* statement = nullptr;
    if (sqlite3_prepare_v2(connection_.get(), sql.c_str(), -1, &statement, nullptr) != SQLITE_OK) return LastError();
    const std::unique_ptr<sqlite3_stmt, decltype(&sqlite3_finalize)> owner(statement, sqlite3_finalize);
    SqlRows rows;
    for (int code = sqlite3_step(statement); code != SQLITE_DONE; code = sqlite3_step(statement)) {
      if (code != SQLITE_ROW) return LastError();
      SqlRow& row = rows.emplace_back();
      for (int column = 0; column < sqlite3_column_count(statement); ++column) {
        const auto* data = static_cast<const char*>(sqlite3_column_blob(statement, column));
        if (data == nullptr && sqlite3_errcode(connection_.get()) == SQLITE_NOMEM) return LastError();
        std::string& value = row.emplace_back();
        if (data != nullptr) value.assign(data, static_cast<size_t>(sqlite3_column_bytes(statement, column)));
      }
    }
    return rows;
  }

  absl::Status Commit(const std::string& statements) override {
    const std::string sql = fmt::format("BEGIN IMMEDIATE; {} COMMIT", statements);
    if (sqlite3_exec(connection_.get(), sql.c_str(), nullptr, nullptr, nullptr) != SQLITE_OK) return LastError();
    return absl::OkStatus();
  }

 private:
  absl::Status LastError() const {
    return absl::UnavailableError(fmt::format("SQLite: {}", sqlite3_errmsg(connection_.get())));
  }

  std::unique_ptr<sqlite3, decltype(&sqlite3_close)> connection_{nullptr, sqlite3_close};
};

}  // namespace

absl::StatusOr<std::unique_ptr<Database>> OpenSqlite(const std::string& path) {
  auto database = std::make_unique<SqliteDatabase>();
  RETURN_IF_ERROR(Annotate(database->Open(path), path));
  return std::unique_ptr<Database>(std::move(database));
}

}  // namespace penstock::relay::outbox
