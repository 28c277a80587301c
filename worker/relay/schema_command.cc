#include "worker/relay/schema_command.h"

#include <sysexits.h>

#include <iostream>
#include <optional>

#include "worker/relay/outbox/schema.h"

namespace penstock::relay {

int RunSchemaCommand(const std::vector<std::string_view>& arguments) {
  const auto usage = [](std::ostream& out, int code) {
    out << "Usage: penstock-relay schema postgres|mysql|sqlite [--table [SCHEMA.]NAME]\n\n"
           "Print the SQL that creates the outbox tables. Use mysql for MariaDB.\n";
    return code;
  };
  std::optional<outbox::Dialect> dialect;
  std::string_view table = outbox::kDefaultTable;
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string_view word = arguments[i];
    if (word == "--help" || word == "-h") return usage(std::cout, 0);
    if (word == "--table" && i + 1 < arguments.size()) {
      table = arguments[++i];
    } else if (word.starts_with("--table=")) {
      table = word.substr(word.find('=') + 1);
    } else if (!dialect && outbox::ParseDialect(word)) {
      dialect = outbox::ParseDialect(word);
    } else {
      return usage(std::cerr, EX_USAGE);
    }
  }
  if (!dialect) return usage(std::cerr, EX_USAGE);
  const auto names = outbox::QuoteTableNames(*dialect, table);
  if (!names.ok()) {
    std::cerr << "penstock-relay: --table: " << names.status().message() << "\n";
    return EX_USAGE;
  }
  if (std::cout << outbox::Schema(*dialect, *names) << std::flush) return 0;
  std::cerr << "penstock-relay: cannot write to standard output\n";
  return EX_IOERR;
}

}  // namespace penstock::relay
