#ifndef PENSTOCK_CLIENT_CLI_SOURCE_VIEW_H_
#define PENSTOCK_CLIENT_CLI_SOURCE_VIEW_H_

// Joins cursors with the health of their sources, and formats them. A source without a cursor has version 0.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/cli/arguments.h"
#include "client/cli/context.h"
#include "client/cli/table.h"
#include "penstock/v1/source_service.pb.h"

namespace penstock::cli {

struct SourceListing {
  std::vector<v1::SourceCursor> items;  // without values
  std::string next_page_token;
};

// An empty name lists all. Sources without a cursor follow the last page.
absl::StatusOr<SourceListing> ListWithHealth(CommandContext& context, const std::string& name, const PageOptions& page);
v1::SourceCursor WithoutCursor(const v1::Source& source);

// "up", or "down: " and the reason.
std::string SourceStateText(v1::SourceState state, const std::string& message);
Row SourceRow(const v1::SourceCursor& cursor, absl::Time now);
std::string SourceFacts(const v1::SourceCursor& cursor, const CommandContext& context);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_SOURCE_VIEW_H_
