#include "worker/relay/outbox/schema.h"

#include "fmt/format.h"

namespace penstock::relay::outbox {
namespace {

// Every row is soon deleted, so vacuum runs by row count. Truncating the file would lock out writers.
constexpr char kPostgresSchema[] = R"(CREATE TABLE IF NOT EXISTS {0} (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  uid varchar(64) NOT NULL DEFAULT gen_random_uuid()::text,
  queue varchar(256) NOT NULL,
  type varchar(256) NOT NULL,
  payload bytea,
  options text,
  created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  error text
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000, vacuum_truncate = false);
CREATE TABLE IF NOT EXISTS {1} (
  id integer PRIMARY KEY CHECK (id = 1),
  name varchar(256) NOT NULL,
  uid varchar(64) NOT NULL,
  owner varchar(64),
  batches bigint NOT NULL DEFAULT 0,
  progress text
);
)";

constexpr char kMysqlSchema[] = R"(CREATE TABLE IF NOT EXISTS {0} (
  id bigint NOT NULL AUTO_INCREMENT PRIMARY KEY,
  uid varchar(64) NOT NULL DEFAULT (uuid()),
  queue varchar(256) NOT NULL,
  type varchar(256) NOT NULL,
  payload longblob,
  options longtext,
  created_at datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  error text
) ENGINE = InnoDB CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE IF NOT EXISTS {1} (
  id integer PRIMARY KEY CHECK (id = 1),
  name varchar(256) NOT NULL,
  uid varchar(64) NOT NULL,
  syncs bigint NOT NULL DEFAULT 0,
  owner varchar(64),
  batches bigint NOT NULL DEFAULT 0,
  progress text
) ENGINE = InnoDB CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
)";

constexpr char kSqliteSchema[] = R"(CREATE TABLE IF NOT EXISTS {0} (
  id integer PRIMARY KEY AUTOINCREMENT,
  uid text NOT NULL CHECK (length(CAST(uid AS blob)) <= 64)
    DEFAULT (printf('%08x-%04x-4%03x-8%03x-%012x',
      random() & 0xffffffff, random() & 0xffff, random() & 0xfff, random() & 0xfff, random() & 0xffffffffffff)),
  queue text NOT NULL CHECK (length(CAST(queue AS blob)) <= 256),
  type text NOT NULL CHECK (length(CAST(type AS blob)) <= 256),
  payload blob,
  options text,
  created_at text NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f', 'now')),
  error text
);
CREATE TABLE IF NOT EXISTS {1} (
  id integer PRIMARY KEY CHECK (id = 1),
  name text NOT NULL,
  uid text NOT NULL,
  owner text,
  batches bigint NOT NULL DEFAULT 0,
  progress text
);
)";

}  // namespace

std::string Schema(Dialect dialect, const TableNames& names) {
  if (dialect == Dialect::kPostgres) return fmt::format(kPostgresSchema, names.rows, names.source);
  if (dialect == Dialect::kMysql) return fmt::format(kMysqlSchema, names.rows, names.source);
  return fmt::format(kSqliteSchema, names.rows, names.source);
}

std::string AddTrackingColumns(Dialect dialect, const std::string& source_table) {
  const bool sqlite = dialect == Dialect::kSqlite;
  return fmt::format("ALTER TABLE {0} ADD owner {1}{2} ADD batches bigint NOT NULL DEFAULT 0{2} ADD progress text;",
                     source_table, sqlite ? "text" : "varchar(64)", sqlite ? "; ALTER TABLE " + source_table : ",");
}

absl::Status WrongSchema() {
  return absl::FailedPreconditionError("the outbox tables differ from the output of `penstock-relay schema`");
}

}  // namespace penstock::relay::outbox
