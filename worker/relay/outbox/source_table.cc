#include "worker/relay/outbox/source_table.h"

#include <algorithm>
#include <vector>

#include "absl/strings/numbers.h"
#include "common/json/syntax.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "worker/relay/outbox/schema.h"

namespace penstock::relay::outbox {
namespace {

// Every batch rewrites the column. A restore loses the latest batches, so the latest queues reveal it.
constexpr size_t kProgressQueuesMax = 100;

// The format is {"QUEUE": [TASKS, SEQUENCE], ...}.
bool ParseProgress(std::string_view json, std::map<std::string, QueueProgress>* progress) {
  progress->clear();
  if (json.empty()) return true;
  if (!json.starts_with('{') || !api_json::IsValid(json)) return false;
  for (const auto& [queue, value] : api_json::SplitObject(api_json::Trim(json))) {
    if (!value.starts_with('[')) return false;
    std::string_view numbers = api_json::Contents(value);
    QueueProgress& entry = (*progress)[queue];
    for (uint64_t* number : {&entry.tasks, &entry.sequence}) {
      if (!absl::SimpleAtoi(ToAbsl(api_json::TakeToken(&numbers)), number)) return false;
    }
  }
  return true;
}

// Merging keeps the entries that other relays write concurrently.
std::string MergedProgress(Dialect dialect, const std::string& patch) {
  const std::string literal = QuoteText(dialect, patch);
  if (dialect == Dialect::kPostgres) {
    return fmt::format("jsonb_strip_nulls(coalesce(progress, '{{}}')::jsonb || {}::jsonb)::text", literal);
  }
  return fmt::format("{}(coalesce(progress, '{{}}'), {})",
                     dialect == Dialect::kMysql ? "json_merge_patch" : "json_patch", literal);
}

}  // namespace

std::string SourceTable::Warning() const {
  if (tracking()) return "";
  return fmt::format("a second installation or a restore may go unnoticed; {}",
                     has_columns_ ? "allow the relay to UPDATE " + name_
                                  : "as the table's owner, run: " + AddTrackingColumns(dialect_, name_));
}

absl::Status SourceTable::Load(const std::string& source) {
  ASSIGN_OR_RETURN(SqlRows rows, database_.Query(Select()));
  if (rows.empty()) {
    const bool mysql = dialect_ == Dialect::kMysql;
    const std::string insert =
        fmt::format("INSERT {} INTO {} (id, name, uid) VALUES (1, {}, '{}') {};", mysql ? "IGNORE" : "", name_,
                    QuoteText(dialect_, source), RandomHexId(), mysql ? "" : "ON CONFLICT DO NOTHING");
    ASSIGN_OR_RETURN(rows, database_.Commit(insert + Select()));
  }
  RETURN_IF_ERROR(Parse(rows));
  if (tracking() || row_.name != source) return absl::OkStatus();

  RETURN_IF_ERROR(Inspect());
  if (!has_columns_ && !std::exchange(tried_to_add_columns_, true)) {
    if (const absl::Status added = AddColumns(); added.ok()) {
      LogFor("relay").info("added the tracking columns source={} table={}", source, name_);
    } else if (dialect_ == Dialect::kSqlite) {
      return added;  // SQLite has no permissions, so the next connection tries again
    } else {
      LogFor("relay").warn("cannot add the tracking columns source={} error={}", source, ToStd(added.message()));
    }
    RETURN_IF_ERROR(Inspect());
  }
  if (!has_columns_) return absl::OkStatus();
  ASSIGN_OR_RETURN(rows, database_.Query(Select()));
  return Parse(rows);
}

absl::Status SourceTable::Claim(const std::string& owner) {
  if (!tracking() || !row_.owner.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const SqlRows rows, database_.Commit(Update("owner = " + QuoteText(dialect_, owner)) + Select()));
  return Parse(rows);
}

absl::Status SourceTable::CountBatch() {
  // Without a synced binary log, InnoDB shows a commit before it is durable. A later commit syncs all earlier ones.
  if (!tracking() && dialect_ != Dialect::kMysql) return absl::OkStatus();
  ASSIGN_OR_RETURN(const SqlRows rows,
                   database_.Commit(Update(tracking() ? "batches = batches + 1" : "syncs = syncs + 1") + Select()));
  return Parse(rows);
}

absl::Status SourceTable::RaiseBatches(uint64_t batches) {
  const std::string raise = fmt::format("batches = CASE WHEN batches < {0} THEN {0} ELSE batches END", batches);
  RETURN_IF_ERROR(database_.Commit(Update(raise)).status());
  row_.batches = batches;
  return absl::OkStatus();
}

absl::Status SourceTable::CommitProgress(const TaskCounts& counts, std::string statements) {
  const std::string patch = ApplyProgress(counts);
  if (tracking() && patch != "{}") statements += Update("progress = " + MergedProgress(dialect_, patch));
  return statements.empty() ? absl::OkStatus() : database_.Commit(statements).status();
}

absl::Status SourceTable::Inspect() {
  // A column that the table lacks resolves to the outer query, so this needs no catalog and causes no error.
  const std::string may_update =
      dialect_ == Dialect::kPostgres ? fmt::format("has_table_privilege('{}', 'UPDATE')::int", name_) : "1";
  const std::string query = fmt::format(
      "SELECT (SELECT batches FROM {} WHERE id = 1), {} FROM (SELECT -1 AS batches) AS missing", name_, may_update);
  ASSIGN_OR_RETURN(SqlRows rows, database_.Query(query));
  has_columns_ = rows.at(0).at(0) != "-1";
  writable_ = rows.at(0).at(1) == "1";
  if (!tracking() || dialect_ != Dialect::kPostgres) return absl::OkStatus();
  // Row-level security can make an UPDATE skip the row.
  ASSIGN_OR_RETURN(rows, database_.Query(fmt::format("SELECT id FROM {} WHERE id = 1 FOR UPDATE", name_)));
  writable_ = !rows.empty();
  return absl::OkStatus();
}

// Waits only briefly for locks, such as those of a backup, because other relays queue behind the request.
absl::Status SourceTable::AddColumns() {
  const std::string alter = AddTrackingColumns(dialect_, name_);
  if (dialect_ == Dialect::kSqlite) return database_.Commit(alter).status();
  if (dialect_ == Dialect::kMysql) {
    absl::Status status = database_.Query("SET SESSION lock_wait_timeout = 2;" + alter).status();
    status.Update(database_.Query("SET SESSION lock_wait_timeout = DEFAULT").status());
    return status;
  }
  const std::string query = fmt::format(
      "SELECT 1 FROM pg_publication_tables, pg_class WHERE oid = '{}'::regclass AND tablename = relname", name_);
  ASSIGN_OR_RETURN(const SqlRows publications, database_.Query(query));
  if (!publications.empty()) {
    return absl::FailedPreconditionError("the table is in a publication, whose subscribers need the columns first");
  }
  return database_.Commit("SET LOCAL lock_timeout = '2s';" + alter).status();
}

absl::Status SourceTable::Parse(const SqlRows& rows) {
  if (rows.empty()) return absl::UnavailableError(fmt::format("the row in {} was deleted", name_));
  const SqlRow& columns = rows.front();
  if (rows.size() != 1 || columns[1].size() > 64) return WrongSchema();
  row_.name = columns[0];
  row_.identity = columns[1];
  if (has_columns_) row_.owner = columns[2];
  if (!tracking()) return absl::OkStatus();
  if (!absl::SimpleAtoi(columns[3], &row_.batches)) return WrongSchema();
  if (ParseProgress(columns[4], &row_.progress)) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format("the column progress of {} is invalid; set it to NULL", name_));
}

std::string SourceTable::ApplyProgress(const TaskCounts& counts) {
  const std::map<std::string, QueueProgress> before = row_.progress;
  uint64_t latest = 0;
  for (const auto& [queue, entry] : before) latest = std::max(latest, entry.sequence);
  for (const auto& [queue, tasks] : counts) {
    if (tasks == 0) {
      row_.progress.erase(queue);
    } else if (QueueProgress& entry = row_.progress[queue]; entry.tasks != tasks) {
      entry = {tasks, latest + 1};
    }
  }
  const auto is_older = [](const auto& a, const auto& b) { return a.second.sequence < b.second.sequence; };
  while (row_.progress.size() > kProgressQueuesMax) {
    row_.progress.erase(std::min_element(row_.progress.begin(), row_.progress.end(), is_older));
  }

  std::vector<std::string> members;
  for (const auto& [queue, entry] : before) {
    if (!row_.progress.contains(queue)) members.push_back(api_json::Quote(queue) + ":null");
  }
  for (const auto& [queue, entry] : row_.progress) {
    if (entry.sequence <= latest) continue;
    members.push_back(fmt::format("{}:[{},{}]", api_json::Quote(queue), entry.tasks, entry.sequence));
  }
  return fmt::format("{{{}}}", fmt::join(members, ","));
}

std::string SourceTable::Select() const {
  return fmt::format("SELECT name, uid{} FROM {} WHERE id = 1;", has_columns_ ? ", owner, batches, progress" : "",
                     name_);
}

std::string SourceTable::Update(const std::string& assignment) const {
  return fmt::format("UPDATE {} SET {} WHERE id = 1 AND uid = {}{};", name_, assignment,
                     QuoteText(dialect_, row_.identity),
                     has_columns_ ? " AND coalesce(owner, '') = " + QuoteText(dialect_, row_.owner) : "");
}

}  // namespace penstock::relay::outbox
