#ifndef PENSTOCK_CLIENT_CLI_FINDING_TEXT_H_
#define PENSTOCK_CLIENT_CLI_FINDING_TEXT_H_

// The broker's findings as text. The CLI has no health rules of its own.

#include <string>

#include "client/cli/output.h"
#include "client/cli/table.h"

namespace penstock::v1 {
class Finding;
class Queue;
}  // namespace penstock::v1

namespace penstock::cli {

// The subject, cause and code, wrapped to `columns`. The next command follows on its own line, which is never wrapped.
std::string RenderFinding(const v1::Finding& finding, int columns, bool color);

// Adds the cause and the next command of each of the queue's findings.
void AddFindingFacts(const v1::Queue& queue, bool color, Facts* facts);

// "failing, paused, relaxed": the codes of a queue's findings, then its unusual states. Empty for an ordinary queue.
Cell QueueNotes(const v1::Queue& queue);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_FINDING_TEXT_H_
