#ifndef PENSTOCK_CLIENT_CLI_DEAD_LETTERS_H_
#define PENSTOCK_CLIENT_CLI_DEAD_LETTERS_H_

// The part of the `dead` commands that applies to tasks in dead-letter queues.

#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "client/cli/calls.h"
#include "client/cli/context.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::cli {

// Applies the conditions of `dead` to the dead letters that wait in its queue, or in any queue if it names none. With
// `follow`, a second filter selects those that its queue has sent away.
absl::StatusOr<std::vector<v1::TaskFilter>> DeadLetterFilters(CommandContext& context, const v1::TaskFilter& dead,
                                                              bool follow);

// Returns the dead letters that match the filter of `spec` to their source queues, within its limit and rate. Adds
// their number to `moved`, even if it fails.
absl::Status RedriveDeadLetters(CommandContext& context, const v1::BulkJobSpec& spec, uint64_t* moved);
absl::Status RedriveDeadLetter(CommandContext& context, const v1::Task& task);
// Says that `dead purge` leaves dead letters alone.
absl::Status NoteKeptDeadLetters(CommandContext& context, const v1::TaskFilter& dead);

// Like WalkPages, but continues with the filters `more` after that of the request. Their tokens start with "NUMBER:".
template <class Request, class Response, class Visit>
absl::StatusOr<std::string> WalkFilters(CommandContext& context, PageOptions page,
                                        Method<TaskStub, Request, Response> method, Request request,
                                        const std::vector<v1::TaskFilter>& more, Visit visit) {
  size_t number = 0;
  if (const size_t colon = page.page_token.find(':');
      colon != std::string::npos && absl::SimpleAtoi(page.page_token.substr(0, colon), &number)) {
    page.page_token.erase(0, colon + 1);
  }
  const bool limited = page.limit > 0;
  while (number <= more.size() && (!limited || page.limit > 0)) {
    if (number > 0) *request.mutable_filter() = more[number - 1];
    int seen = 0;
    const auto count = [&](const v1::Task& task) {
      ++seen;
      visit(task);
    };
    ASSIGN_OR_RETURN(page.page_token, WalkPages(context, page, method, request, &Response::tasks, count));
    if (limited) page.limit -= seen;
    if (page.page_token.empty()) ++number;
  }
  if (number > more.size()) return std::string();
  return number == 0 ? page.page_token : std::to_string(number) + ":" + page.page_token;
}

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_DEAD_LETTERS_H_
