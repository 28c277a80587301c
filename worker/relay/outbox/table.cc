#include "worker/relay/outbox/table.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "worker/relay/outbox/schema.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {
namespace {

// A missing or future created_at has age zero.
absl::Duration ParseAge(const std::string& text) {
  double seconds = 0;
  return absl::SimpleAtod(text, &seconds) && seconds > 0 ? absl::Seconds(seconds) : absl::ZeroDuration();
}

// Fits the error column in any database encoding.
std::string PrintableAscii(const std::string& message) {
  std::string text = message.substr(0, 400);
  std::replace_if(
      text.begin(), text.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}

}  // namespace

absl::Status Table::CheckVisibility() {
  ASSIGN_OR_RETURN(const bool hidden, database_.MayHideRows(names_.rows));
  if (!hidden) return absl::OkStatus();
  return BlindError(fmt::format(
      "row-level security may hide rows of {} from the relay; give its role BYPASSRLS, or a policy with USING (true) "
      "and no restrictive policy",
      names_.rows));
}

absl::StatusOr<std::vector<RowSummary>> Table::ListPending(const std::vector<std::string>& excluded_queues,
                                                           size_t limit) {
  std::vector<std::string> quoted;
  for (const std::string& queue : excluded_queues) quoted.push_back(QuoteText(dialect_, queue));
  const std::string filter =
      quoted.empty() ? "" : fmt::format("AND {} NOT IN ({})", TextColumn("queue"), fmt::join(quoted, ","));
  const std::string query = fmt::format("SELECT id, queue, {} FROM {} WHERE error IS NULL {} ORDER BY id LIMIT {}",
                                        RowBytes(), names_.rows, filter, limit);
  ASSIGN_OR_RETURN(SqlRows result, database_.Query(query));
  std::vector<RowSummary> rows;
  for (SqlRow& columns : result) {
    RowSummary& row = rows.emplace_back();
    if (!absl::SimpleAtoi(columns[0], &row.id) || !absl::SimpleAtoi(columns[2], &row.bytes)) return WrongSchema();
    row.queue = std::move(columns[1]);
  }
  return rows;
}

absl::StatusOr<std::vector<Row>> Table::Read(const std::vector<int64_t>& ids) {
  std::vector<Row> rows;
  if (ids.empty()) return rows;
  const bool hex = dialect_ == Dialect::kPostgres;
  const std::string fits = fmt::format("{} <= {}", RowBytes(), max_row_size_);
  const std::string query = fmt::format(
      "SELECT id, uid, queue, type, CASE WHEN {0} THEN {1} END, CASE WHEN {0} THEN options END, "
      "CASE WHEN {0} THEN 1 END, {2} FROM {3} WHERE error IS NULL AND {4} ORDER BY id",
      fits, hex ? "encode(payload, 'hex')" : "payload", AgeSeconds(), names_.rows, HasId(ids));
  ASSIGN_OR_RETURN(SqlRows result, database_.Query(query));
  rows.reserve(result.size());
  for (SqlRow& columns : result) {
    Row& row = rows.emplace_back();
    if (!absl::SimpleAtoi(columns[0], &row.key.id)) return WrongSchema();
    row.key.uid = std::move(columns[1]);
    row.queue = std::move(columns[2]);
    row.type = std::move(columns[3]);
    row.payload = hex ? absl::HexStringToBytes(columns[4]) : std::move(columns[4]);
    ASSIGN_OR_RETURN(row.tag, database_.ToUtf8(row.key.uid));
    ASSIGN_OR_RETURN(row.options, database_.ToUtf8(std::move(columns[5])));
    row.too_large = columns[6].empty();
    row.age = ParseAge(columns[7]);
  }
  return rows;
}

std::string Table::DeleteStatements(std::vector<RowKey> keys) const {
  if (keys.empty()) return "";
  if (dialect_ == Dialect::kMysql) {
    // With a list of ids, InnoDB may scan the table and wait for uncommitted rows. The order prevents deadlocks.
    std::sort(keys.begin(), keys.end(), [](const RowKey& a, const RowKey& b) { return a.id < b.id; });
    std::string statements;
    for (const RowKey& key : keys) statements += fmt::format("DELETE FROM {} WHERE {};", names_.rows, Matches(key));
    return statements;
  }
  std::vector<int64_t> ids;
  std::vector<std::string> pairs;
  for (const RowKey& key : keys) {
    ids.push_back(key.id);
    pairs.push_back(QuoteText(dialect_, fmt::format("{}:{}", key.id, key.uid)));
  }
  return fmt::format("DELETE FROM {} WHERE {} AND (id || ':' || uid) IN ({});", names_.rows, HasId(ids),
                     fmt::join(pairs, ","));
}

absl::Status Table::SetErrors(std::vector<RowError> errors) {
  if (errors.empty()) return absl::OkStatus();
  std::sort(errors.begin(), errors.end(), [](const RowError& a, const RowError& b) { return a.key.id < b.key.id; });
  std::string statements;
  for (const RowError& error : errors) {
    const std::string value = error.message.empty() ? "NULL" : QuoteText(dialect_, PrintableAscii(error.message));
    statements += fmt::format("UPDATE {} SET error = {} WHERE {};", names_.rows, value, Matches(error.key));
  }
  return database_.Commit(statements).status();
}

absl::StatusOr<FailedRows> Table::ReadFailed(int64_t last_id) {
  const std::string failed = fmt::format("{} WHERE error IS NOT NULL AND id <= {}", names_.rows, last_id);
  const std::string waits = fmt::format("error LIKE '{} %'", kWaitingPrefix);
  const std::string errors_query = fmt::format("SELECT DISTINCT CASE WHEN {} THEN error END FROM {}", waits, failed);
  ASSIGN_OR_RETURN(const SqlRows errors, database_.Query(errors_query));
  FailedRows rows;
  for (const SqlRow& columns : errors) rows.waiting_errors.insert(columns[0]);
  if (rows.waiting_errors.erase("") == 0) return rows;
  const std::string query =
      fmt::format("SELECT id, queue, substr({0}, 1, {1}) FROM {2} AND NOT ({3}) AND {0} LIKE '%\"key\"%' ORDER BY id",
                  TextColumn("options"), std::min<uint64_t>(max_row_size_, INT32_MAX), failed, waits);
  ASSIGN_OR_RETURN(SqlRows rejected, database_.Query(query));
  for (SqlRow& columns : rejected) {
    Row& row = rows.rejected.emplace_back();
    if (!absl::SimpleAtoi(columns[0], &row.key.id)) return WrongSchema();
    row.queue = std::move(columns[1]);
    ASSIGN_OR_RETURN(row.options, database_.ToUtf8(std::move(columns[2])));
  }
  return rows;
}

absl::Status Table::ClearError(const std::string& error, int64_t last_id) {
  // Rows are updated by key, because InnoDB would otherwise wait for uncommitted rows.
  for (int64_t after = INT64_MIN + 1;;) {
    const std::string query =
        fmt::format("SELECT id, uid FROM {} WHERE error = {} AND id > {} AND id <= {} ORDER BY id LIMIT 1000",
                    names_.rows, QuoteText(dialect_, error), after, last_id);
    ASSIGN_OR_RETURN(SqlRows rows, database_.Query(query));
    if (rows.empty()) return absl::OkStatus();
    std::vector<RowError> cleared;
    for (SqlRow& columns : rows) {
      if (!absl::SimpleAtoi(columns[0], &after)) return WrongSchema();
      cleared.push_back({{after, std::move(columns[1])}, ""});
    }
    RETURN_IF_ERROR(SetErrors(std::move(cleared)));
  }
}

absl::StatusOr<Backlog> Table::Measure() {
  // Relaying waits for this query, so it must not time out on any backlog.
  constexpr int kRowsMax = 100'000;
  const std::string query = fmt::format(
      "SELECT pending + CASE WHEN total = {2} THEN (SELECT max(id) FROM {1}) - last_id ELSE 0 END, "
      "total - pending, {0}, coalesce(last_id, 0) "
      "FROM (SELECT count(*) AS total, count(since) AS pending, min(since) AS created_at, max(id) AS last_id "
      "FROM (SELECT id, CASE WHEN error IS NULL THEN created_at END AS since FROM {1} ORDER BY id LIMIT {2}) AS head) "
      "AS totals",
      AgeSeconds(), names_.rows, kRowsMax);
  ASSIGN_OR_RETURN(const SqlRows rows, database_.Query(query));
  const SqlRow& columns = rows.at(0);
  Backlog backlog;
  if (!absl::SimpleAtoi(columns[0], &backlog.pending) || !absl::SimpleAtoi(columns[1], &backlog.failed) ||
      !absl::SimpleAtoi(columns[3], &backlog.last_id)) {
    return WrongSchema();
  }
  backlog.oldest_age = ParseAge(columns[2]);
  return backlog;
}

// SQLite allows blobs in text columns, and they never equal a string.
std::string Table::TextColumn(const char* name) const {
  return dialect_ == Dialect::kSqlite ? fmt::format("CAST({} AS text)", name) : name;
}

// PostgreSQL parses an array faster than a list.
std::string Table::HasId(const std::vector<int64_t>& ids) const {
  if (dialect_ == Dialect::kPostgres) return fmt::format("id = ANY('{{{}}}')", fmt::join(ids, ","));
  return fmt::format("id IN ({})", fmt::join(ids, ","));
}

std::string Table::Matches(const RowKey& key) const {
  return fmt::format("id = {} AND {} = {}", key.id, TextColumn("uid"), QuoteText(dialect_, key.uid));
}

const char* Table::RowBytes() const {
  if (dialect_ != Dialect::kSqlite) return "coalesce(octet_length(payload), 0) + coalesce(octet_length(options), 0)";
  // A cast loads the whole value into the relay's memory.
  return "CASE typeof(payload) WHEN 'blob' THEN length(payload) ELSE coalesce(length(CAST(payload AS blob)), 0) END + "
         "coalesce(length(CAST(options AS blob)), 0)";
}

const char* Table::AgeSeconds() const {
  if (dialect_ == Dialect::kPostgres) return "date_part('epoch', now()) - date_part('epoch', created_at)";
  if (dialect_ == Dialect::kMysql) return "timestampdiff(MICROSECOND, created_at, utc_timestamp(6)) / 1e6";
  return "(julianday('now') - julianday(created_at)) * 86400";
}

}  // namespace penstock::relay::outbox
