#include "worker/relay/outbox/sql.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::relay::outbox {
namespace {

bool IsWordCharacter(char c) { return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_'; }

bool IsIdentifier(std::string_view name, size_t size_max) {
  return !name.empty() && name.size() <= size_max && !absl::ascii_isdigit(static_cast<unsigned char>(name.front())) &&
         std::all_of(name.begin(), name.end(), IsWordCharacter);
}

}  // namespace

std::string DialectName(Dialect dialect) {
  if (dialect == Dialect::kPostgres) return "postgres";
  return dialect == Dialect::kMysql ? "mysql" : "sqlite";
}

std::optional<Dialect> ParseDialect(std::string_view name) {
  for (const Dialect dialect : {Dialect::kPostgres, Dialect::kMysql, Dialect::kSqlite}) {
    if (DialectName(dialect) == name) return dialect;
  }
  return std::nullopt;
}

absl::StatusOr<TableNames> QuoteTableNames(Dialect dialect, std::string_view table) {
  const size_t dot = table.find('.');
  const bool has_schema = dot != std::string_view::npos;
  const std::string_view name = has_schema ? table.substr(dot + 1) : table;
  // PostgreSQL truncates identifiers after 63 bytes, which must include "_source".
  if (!IsIdentifier(name, 56) || (has_schema && !IsIdentifier(table.substr(0, dot), 63))) {
    return absl::InvalidArgumentError(
        "expected NAME or SCHEMA.NAME with up to 56 letters, digits and underscores, not starting with a digit");
  }
  const char quote = dialect == Dialect::kMysql ? '`' : '"';
  const std::string prefix = has_schema ? fmt::format("{0}{1}{0}.", quote, table.substr(0, dot)) : "";
  return TableNames{fmt::format("{1}{0}{2}{0}", quote, prefix, name),
                    fmt::format("{1}{0}{2}_source{0}", quote, prefix, name)};
}

std::string QuoteText(Dialect dialect, std::string_view text) {
  const auto is_plain = [](char c) { return IsWordCharacter(c) || c == '-' || c == '.' || c == ':' || c == '/'; };
  if (std::all_of(text.begin(), text.end(), is_plain)) return fmt::format("'{}'", text);
  const std::string hex = absl::BytesToHexString(ToAbsl(text));
  if (dialect == Dialect::kPostgres) {
    std::string escaped;
    for (size_t i = 0; i < hex.size(); i += 2) escaped += {'\\', 'x', hex[i], hex[i + 1]};
    return fmt::format("E'{}'", escaped);
  }
  if (dialect == Dialect::kMysql) return fmt::format("_utf8mb4 X'{}'", hex);
  return fmt::format("CAST(X'{}' AS text)", hex);
}

}  // namespace penstock::relay::outbox
