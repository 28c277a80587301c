// Stores an order and its task in one SQLite transaction: outbox_example DATABASE
// Create the outbox table first: penstock-relay schema sqlite | sqlite3 DATABASE
#include <sqlite3.h>

#include <iostream>
#include <string>

#include "client/outbox/enqueue.h"

namespace {

absl::Status Execute(sqlite3* db, const penstock::outbox::Insert& insert) {
  sqlite3_stmt* statement = nullptr;
  const auto bind = [&](int index, const std::string& text) {
    return sqlite3_bind_text(statement, index, text.c_str(), -1, nullptr) == SQLITE_OK;
  };
  const bool done =
      sqlite3_prepare_v2(db, insert.statement.c_str(), -1, &statement, nullptr) == SQLITE_OK && bind(1, insert.uid) &&
      bind(2, insert.queue) && bind(3, insert.type) &&
      sqlite3_bind_blob64(statement, 4, insert.payload.data(), insert.payload.size(), nullptr) == SQLITE_OK &&
      bind(5, insert.options) && sqlite3_step(statement) == SQLITE_DONE;
  absl::Status status = done ? absl::OkStatus() : absl::InternalError(sqlite3_errmsg(db));
  sqlite3_finalize(statement);
  return status;
}

absl::StatusOr<std::string> PlaceOrder(sqlite3* db) {
  const auto run = [&](const char* sql) { return sqlite3_exec(db, sql, nullptr, nullptr, nullptr) == SQLITE_OK; };
  if (!run("PRAGMA busy_timeout = 60000; BEGIN IMMEDIATE") ||
      !run("CREATE TABLE IF NOT EXISTS orders (id); INSERT INTO orders VALUES (42)")) {
    return absl::InternalError(sqlite3_errmsg(db));
  }
  const penstock::outbox::Transaction tx{
      .dialect = penstock::outbox::Dialect::kSqlite,
      .execute = [&](const penstock::outbox::Insert& insert) { return Execute(db, insert); },
  };
  auto uid = penstock::outbox::EnqueueIn(tx, {.queue = "mail", .type = "mail.receipt", .payload = R"({"order":42})"});
  if (uid.ok() && !run("COMMIT")) return absl::InternalError(sqlite3_errmsg(db));
  return uid;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::cerr << "usage: outbox_example DATABASE\n";
    return 64;
  }
  sqlite3* db = nullptr;
  absl::StatusOr<std::string> uid = absl::NotFoundError("cannot open the database");
  if (sqlite3_open_v2(argv[1], &db, SQLITE_OPEN_READWRITE, nullptr) == SQLITE_OK) uid = PlaceOrder(db);
  sqlite3_close(db);  // rolls back an open transaction
  if (!uid.ok()) {
    std::cerr << uid.status().message() << '\n';
    return 1;
  }
  std::cout << *uid << '\n';
  return 0;
}
