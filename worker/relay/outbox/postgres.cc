#include <libpq-fe.h>
#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/server_url.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/outbox/database.h"
#include "worker/relay/outbox/sql.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {
namespace {

// One query string is one transaction, so these settings do not leak through a pooler. The statistics of an outbox
// usually say that it is empty, which would make the planner scan the whole backlog for every batch.
constexpr char kLocalSettings[] =
    "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = '20s';"
    "SET LOCAL synchronous_commit = on; SET LOCAL enable_seqscan = off; SET LOCAL jit = off;";
// Otherwise one row that the server cannot convert to UTF-8 would fail every read.
constexpr char kNoConversion[] = "SET LOCAL client_encoding = 'SQL_ASCII';";
constexpr std::string_view kUntranslatableCharacter = "22P05";
// `row_security = off` would also fail for a role whose policy shows it every row.
constexpr char kMayHideRows[] =
    "SELECT row_security_active('{0}') AND (bool_or(polpermissive AND is_true) IS NOT TRUE OR "
    "bool_or(NOT polpermissive AND NOT is_true) IS TRUE) "
    "FROM (SELECT polpermissive, pg_get_expr(polqual, polrelid) = 'true' AS is_true FROM pg_policy "
    "WHERE polrelid = '{0}'::regclass AND polcmd IN ('*', 'r') AND EXISTS "
    "(SELECT FROM unnest(polroles) AS id WHERE CASE id WHEN 0 THEN true ELSE pg_has_role(id, 'USAGE') END)) AS "
    "policies";

using PgConnection = std::unique_ptr<PGconn, decltype(&PQfinish)>;
using PgResult = std::unique_ptr<PGresult, decltype(&PQclear)>;

absl::Status PostgresError(const char* message) {
  return absl::UnavailableError("PostgreSQL: " +
                                absl::StrReplaceAll(absl::StripAsciiWhitespace(message), {{"\n", " "}, {"\t", ""}}));
}

class PostgresDatabase final : public Database {
 public:
  PostgresDatabase(PgConnection connection, std::function<bool()> cancelled)
      : connection_(std::move(connection)), cancelled_(std::move(cancelled)) {
    if (const char* encoding = PQparameterStatus(connection_.get(), "server_encoding")) encoding_ = encoding;
  }

  absl::StatusOr<SqlRows> Query(const std::string& sql) override {
    const std::string text = std::string(kLocalSettings) + (encoding_ == "UTF8" ? "" : kNoConversion) + sql;
    if (PQsendQuery(connection_.get(), text.c_str()) == 0) return LastError();
    const absl::Duration deadline = ElapsedNow() + absl::Seconds(30);
    SqlRows rows;
    absl::Status status;  // the first error; reading continues, so that the connection stays usable
    while (true) {
      if (const absl::Status waited = AwaitResult(deadline); !waited.ok()) return status.ok() ? waited : status;
      const PgResult result(PQgetResult(connection_.get()), PQclear);
      if (result == nullptr) break;
      status.Update(AppendRows(result.get(), &rows));
      if (PQstatus(connection_.get()) != CONNECTION_OK) return status.ok() ? LastError() : status;
    }
    RETURN_IF_ERROR(status);
    return rows;
  }

  absl::StatusOr<SqlRows> Commit(const std::string& statements) override { return Query(statements); }

  absl::Status CheckPrimary() override {
    ASSIGN_OR_RETURN(const SqlRows rows, Query("SHOW transaction_read_only"));
    if (rows.at(0).at(0) == "off") return absl::OkStatus();
    return BlindError("PostgreSQL: the server is read-only; connect to the primary");
  }

  absl::StatusOr<std::string> ServerId() override {
    ASSIGN_OR_RETURN(const SqlRows rows,
                     Query("SELECT (pg_postmaster_start_time(), current_database(), current_schemas(false))::text"));
    return rows.at(0).at(0);
  }

  absl::StatusOr<bool> MayHideRows(const std::string& table) override {
    ASSIGN_OR_RETURN(const SqlRows rows, Query(fmt::format(kMayHideRows, table)));
    return rows.at(0).at(0) == "t";
  }

  absl::StatusOr<std::string> ToUtf8(std::string text) override {
    if (encoding_ == "UTF8" || encoding_ == "SQL_ASCII") return text;
    if (std::all_of(text.begin(), text.end(), absl::ascii_isascii)) return text;
    const auto rows = Query("SELECT encode(convert_to(" + QuoteText(Dialect::kPostgres, text) + ", 'UTF8'), 'hex')");
    if (absl::IsInvalidArgument(rows.status())) return text;
    RETURN_IF_ERROR(rows.status());
    return absl::HexStringToBytes(rows->at(0).at(0));
  }

 private:
  absl::Status LastError() const { return PostgresError(PQerrorMessage(connection_.get())); }

  absl::Status AwaitResult(absl::Duration deadline) {
    while (true) {
      const int unsent = PQflush(connection_.get());
      if (unsent < 0) return LastError();
      if (unsent == 0 && PQisBusy(connection_.get()) == 0) return absl::OkStatus();
      if (ElapsedNow() > deadline) return PostgresError("the server does not respond");
      pollfd descriptor = {PQsocket(connection_.get()), POLLIN, 0};
      if (unsent > 0) descriptor.events |= POLLOUT;
      const int ready = poll(&descriptor, 1, 1'000);
      if (ready < 0 && errno != EINTR) return absl::ErrnoToStatus(errno, "cannot wait for PostgreSQL");
      if (ready == 0 && cancelled_()) return absl::CancelledError("the relay is stopping");
      if (PQconsumeInput(connection_.get()) == 0) return LastError();
    }
  }

  absl::Status AppendRows(const PGresult* result, SqlRows* rows) const {
    if (PQresultStatus(result) != PGRES_COMMAND_OK && PQresultStatus(result) != PGRES_TUPLES_OK) {
      const char* code = PQresultErrorField(result, PG_DIAG_SQLSTATE);
      if (code != nullptr && code == kUntranslatableCharacter) {
        return absl::InvalidArgumentError("PostgreSQL: a character has no equivalent in UTF-8");
      }
      // The other fields may quote a row.
      const char* message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
      return message == nullptr ? LastError() : PostgresError(message);
    }
    const int columns = PQnfields(result);
    for (int i = 0; i < PQntuples(result); ++i) {
      SqlRow& row = rows->emplace_back();
      row.reserve(static_cast<size_t>(columns));
      for (int column = 0; column < columns; ++column) row.emplace_back(PQgetvalue(result, i, column));
    }
    return absl::OkStatus();
  }

  const PgConnection connection_;
  const std::function<bool()> cancelled_;
  std::string encoding_ = "UTF8";  // of the database
};

// libpq takes part of a password with an unescaped @ or / for the host or port, and quotes it in errors.
bool HasAmbiguousPassword(std::string_view url) { return url.starts_with("postgres") && HasAmbiguousCredentials(url); }

}  // namespace

absl::StatusOr<bool> PostgresUrlHasPassword(const std::string& url) {
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> options(PQconninfoParse(url.c_str(), nullptr),
                                                                             PQconninfoFree);
  if (options == nullptr || HasAmbiguousPassword(url)) {
    return absl::InvalidArgumentError(
        "invalid URL; expected postgresql://USER:PASSWORD@HOST:PORT/DATABASE, with special characters percent-encoded "
        "and only libpq's parameters");
  }
  for (const PQconninfoOption* option = options.get(); option->keyword != nullptr; ++option) {
    if (option->val != nullptr && std::string_view(option->keyword).ends_with("password")) return true;
  }
  return false;
}

absl::StatusOr<std::unique_ptr<Database>> ConnectPostgres(const std::string& url, const std::string& password,
                                                          std::function<bool()> cancelled) {
  // Later values override earlier ones unless they are empty. `dbname` expands to the URL's parameters.
  const char* const keys[] = {"connect_timeout", "application_name",     "dbname", "password",
                              "client_encoding", "target_session_attrs", nullptr};
  const char* const values[] = {"10", "penstock-relay", url.c_str(), password.c_str(), "UTF8", "read-write", nullptr};
  PgConnection connection(PQconnectdbParams(keys, values, /*expand_dbname=*/1), PQfinish);
  if (PQstatus(connection.get()) != CONNECTION_OK || PQsetnonblocking(connection.get(), 1) != 0) {
    const absl::Status error = PostgresError(PQerrorMessage(connection.get()));
    const std::string message(error.message());
    // libpq has no error code for a mismatch of target_session_attrs.
    return message.find("session is read-only") == std::string::npos ? error : BlindError(message);
  }
  const auto log_notice = [](void*, const char* text) { LogFor("relay").debug("PostgreSQL notice text={}", text); };
  PQsetNoticeProcessor(connection.get(), log_notice, nullptr);
  return std::make_unique<PostgresDatabase>(std::move(connection), std::move(cancelled));
}

}  // namespace penstock::relay::outbox
