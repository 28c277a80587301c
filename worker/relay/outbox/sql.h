#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_SQL_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_SQL_H_

// Statements are plain text, because prepared statements do not survive connection poolers. Every name and string in
// them must come from these functions.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock::relay::outbox {

enum class Dialect { kPostgres, kMysql, kSqlite };

std::string DialectName(Dialect dialect);
std::optional<Dialect> ParseDialect(std::string_view name);

inline constexpr char kDefaultTable[] = "penstock_outbox";

struct TableNames {
  std::string rows;
  std::string source;  // has one row, with the outbox's identity
};

// `table` is NAME or SCHEMA.NAME.
absl::StatusOr<TableNames> QuoteTableNames(Dialect dialect, std::string_view table);

// An expression for a string in the database's encoding, regardless of the server's quoting mode.
std::string QuoteText(Dialect dialect, std::string_view text);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_SQL_H_
