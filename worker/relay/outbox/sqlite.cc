#include <sqlite3.h>
#include <sys/stat.h>

#include <optional>
#include <utility>

#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/outbox/database.h"

namespace penstock::relay::outbox {
namespace {

using FileId = std::optional<std::pair<dev_t, ino_t>>;

FileId IdOfFile(const char* path) {
  struct stat info = {};
  if (stat(path, &info) != 0) return std::nullopt;
  return std::pair(info.st_dev, info.st_ino);
}

int AppendSqliteRow(void* rows, int count, char** values, char** /*names*/) {
  SqlRow& row = static_cast<SqlRows*>(rows)->emplace_back();
  for (int column = 0; column < count; ++column) row.emplace_back(values[column] == nullptr ? "" : values[column]);
  return SQLITE_OK;
}

class SqliteDatabase final : public Database {
 public:
  absl::Status Open(const std::string& path) {
    path_ = path;
    file_ = IdOfFile(path.c_str());
    sqlite3* handle = nullptr;
    const int code = sqlite3_open_v2(path.c_str(), &handle, SQLITE_OPEN_READWRITE, nullptr);
    connection_.reset(handle);
    if (code != SQLITE_OK) return LastError();
    sqlite3_busy_timeout(handle, 10'000);
    ASSIGN_OR_RETURN(const SqlRows encoding, Query("PRAGMA encoding"));
    if (encoding.at(0).at(0) != "UTF-8") return absl::FailedPreconditionError("the database must use UTF-8");
    has_read_ = true;
    return Query("PRAGMA synchronous = EXTRA").status();
  }

  absl::Status CheckPrimary() override {
    if (sqlite3_db_readonly(connection_.get(), "main") == 0) return absl::OkStatus();
    return absl::FailedPreconditionError("SQLite: the database file is read-only; give the relay write access");
  }

  absl::StatusOr<SqlRows> Query(const std::string& sql) override {
    RETURN_IF_ERROR(CheckFiles());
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

  absl::StatusOr<SqlRows> Commit(const std::string& statements) override {
    RETURN_IF_ERROR(CheckFiles());
    const std::string sql = fmt::format("BEGIN IMMEDIATE; {} COMMIT", statements);
    SqlRows rows;
    if (sqlite3_exec(connection_.get(), sql.c_str(), AppendSqliteRow, &rows, nullptr) != SQLITE_OK) return LastError();
    return rows;
  }

 private:
  // SQLite itself notices neither a changed symbolic link nor a deleted write-ahead log.
  absl::Status CheckFiles() {
    int moved = 0;
    sqlite3_file_control(connection_.get(), "main", SQLITE_FCNTL_HAS_MOVED, &moved);
    const FileId log = IdOfFile((std::string(sqlite3_db_filename(connection_.get(), "main")) + "-wal").c_str());
    if (!log_ && has_read_) log_ = log;
    if (moved == 0 && IdOfFile(path_.c_str()) == file_ && (!log_ || log == log_)) return absl::OkStatus();
    // Closing would otherwise copy the old log into a restored file.
    sqlite3_db_config(connection_.get(), SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    return absl::UnavailableError("SQLite: the database file was moved, replaced or deleted");
  }

  absl::Status LastError() const {
    return absl::UnavailableError(fmt::format("SQLite: {}", sqlite3_errmsg(connection_.get())));
  }

  std::unique_ptr<sqlite3, decltype(&sqlite3_close)> connection_{nullptr, sqlite3_close};
  std::string path_;
  FileId file_;
  FileId log_;
  bool has_read_ = false;  // from then on, other connections do not remove the log
};

}  // namespace

absl::StatusOr<std::unique_ptr<Database>> OpenSqlite(const std::string& path) {
  auto database = std::make_unique<SqliteDatabase>();
  RETURN_IF_ERROR(Annotate(database->Open(path), path));
  return std::unique_ptr<Database>(std::move(database));
}

}  // namespace penstock::relay::outbox
