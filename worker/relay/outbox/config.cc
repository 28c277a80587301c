#include "worker/relay/outbox/config.h"

#include <memory>

#include "common/status.h"
#include "worker/relay/outbox/poller.h"
#include "worker/relay/secret.h"

namespace penstock::relay::outbox {
namespace {

struct OutboxConfig {
  Dialect dialect = Dialect::kPostgres;
  std::string url;
  std::string url_file;
  std::string password_file;
  std::string path;
  std::string table = kDefaultTable;
  absl::Duration poll_interval = absl::Milliseconds(50);
  uint64_t max_row_size = 4 << 20;
};

struct DatabaseLogin {
  std::string url;
  std::string password;
};

absl::StatusOr<bool> UrlHasPassword(Dialect dialect, const std::string& url) {
  if (dialect == Dialect::kPostgres) return PostgresUrlHasPassword(url);
  ASSIGN_OR_RETURN(const MysqlUrl parsed, ParseMysqlUrl(url));
  return !parsed.password.empty();
}

absl::StatusOr<DatabaseLogin> ReadLogin(const OutboxConfig& config) {
  if (config.url.empty() == config.url_file.empty()) return absl::InvalidArgumentError("set either url or url_file");
  DatabaseLogin login = {config.url, ""};
  if (!config.url_file.empty()) {
    ASSIGN_OR_RETURN(login.url, ReadSecret("url_file", config.url_file));
  }
  if (!config.password_file.empty()) {
    ASSIGN_OR_RETURN(login.password, ReadSecret("password_file", config.password_file));
  }
  ASSIGN_OR_RETURN(const bool has_password, UrlHasPassword(config.dialect, login.url));
  if (has_password && !config.url.empty()) {  // --print-config would show it
    return absl::InvalidArgumentError("url must not contain a password; use url_file or password_file");
  }
  return login;
}

absl::StatusOr<std::unique_ptr<Database>> OpenDatabase(const OutboxConfig& config, const SourceContext& context) {
  if (config.dialect == Dialect::kSqlite) return OpenSqlite(config.path);
  ASSIGN_OR_RETURN(const DatabaseLogin login, ReadLogin(config));
  if (config.dialect == Dialect::kPostgres) {
    return ConnectPostgres(login.url, login.password, [&context] { return context.stopping(); });
  }
  ASSIGN_OR_RETURN(MysqlUrl url, ParseMysqlUrl(login.url));
  if (!login.password.empty()) url.password = login.password;
  return ConnectMysql(url);
}

absl::Status RunOutbox(const OutboxConfig& config, SourceContext& context) {
  ASSIGN_OR_RETURN(const TableNames names, QuoteTableNames(config.dialect, config.table));
  ASSIGN_OR_RETURN(const std::unique_ptr<Database> database, OpenDatabase(config, context));
  Table table(*database, config.dialect, names, config.max_row_size);
  RETURN_IF_ERROR(Annotate(table.Read({0}).status(), "cannot read the table that `penstock-relay schema` defines"));
  SourceTable source(*database, config.dialect, names.source);
  ASSIGN_OR_RETURN(const std::string server_id, database->ServerId());
  ServerWatch watch(server_id, [&] { return OpenDatabase(config, context); });
  return Poller(table, source, watch, context).Run(config.poll_interval);
}

SourceFunction ReadOutbox(Dialect dialect, const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  OutboxConfig config;
  config.dialect = dialect;
  const std::string key = DialectName(dialect);
  OptionSet set;
  if (dialect == Dialect::kSqlite) {
    set.Text({key + ".path", "The database file."}, &config.path);
  } else {
    set.Text({key + ".url", "The primary's URL."}, &config.url);
    set.Text({key + ".url_file", "File that contains the URL."}, &config.url_file);
    set.Text({key + ".password_file", "File that contains the password."}, &config.password_file);
  }
  set.Text({key + ".table", "The outbox table."}, &config.table);
  set.Duration({key + ".poll_interval", "Time between polls of an empty table."}, &config.poll_interval,
               absl::Milliseconds(1), absl::Seconds(10));
  set.Size({key + ".max_row_size", "Limit on a row's payload and options."}, &config.max_row_size, 1 << 10, 16 << 20);
  set.ReadYaml(entry, path, errors);

  const auto check = [&](const std::string& option, const absl::Status& status) {
    if (!status.ok()) errors->Add({entry.Where(), path + "." + option, std::string(status.message())});
  };
  check(key + ".table", QuoteTableNames(dialect, config.table).status());
  if (dialect != Dialect::kSqlite) {
    check(key, ReadLogin(config).status());
  } else if (config.path.empty()) {
    check(key + ".path", absl::InvalidArgumentError("is required"));
  }
  return [config](SourceContext& context) { return RunOutbox(config, context); };
}

}  // namespace

SourceFunction ReadPostgresSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  return ReadOutbox(Dialect::kPostgres, entry, path, errors);
}

SourceFunction ReadMysqlSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  return ReadOutbox(Dialect::kMysql, entry, path, errors);
}

SourceFunction ReadSqliteSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors) {
  return ReadOutbox(Dialect::kSqlite, entry, path, errors);
}

}  // namespace penstock::relay::outbox
