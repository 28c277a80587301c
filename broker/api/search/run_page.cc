#include "broker/api/search/run_page.h"

#include <utility>
#include <variant>

#include "broker/api/open_calls.h"
#include "broker/api/ticket_table.h"

namespace penstock::broker::search {
namespace {

// One page in one partition. Its steps alternate between the core and the read pool, and share ownership.
struct PageSearch {
  void End(const absl::Status& status) { done(status, page); }

  std::shared_ptr<TaskSource> source;
  PageBuilder page;
  PageDone done;
};

template <class Answer>
void AskAndAdvance(const std::shared_ptr<PageSearch>& search, Command command);

void Continue(const std::shared_ptr<PageSearch>& search) {
  if (search->page.complete()) return search->End(absl::OkStatus());
  if (search->page.by_key()) return AskAndAdvance<ListByKeyReply>(search, search->page.NextKeyCommand());
  AskAndAdvance<RecentBlocksReply>(search, search->page.NextCommand());
}

template <class Answer>
void AskAndAdvance(const std::shared_ptr<PageSearch>& search, Command command) {
  search->source->Ask(std::move(command), kSmallCommandBytes, [search](Reply reply) {
    auto* answer = std::get_if<Answer>(&reply.value);
    if (answer == nullptr) return search->End(reply.status);
    const absl::Status posted =
        search->source->Read([search, core = std::move(*answer)](std::unique_ptr<TaskReader> reader) {
          const absl::Status status = reader == nullptr ? StoppingError() : search->page.Advance(core, *reader);
          reader.reset();
          status.ok() ? Continue(search) : search->End(status);
        });
    if (!posted.ok()) search->End(posted);
  });
}

}  // namespace

void RunPage(std::shared_ptr<TaskSource> source, PageBuilder page, PageDone done) {
  Continue(std::make_shared<PageSearch>(PageSearch{std::move(source), std::move(page), std::move(done)}));
}

}  // namespace penstock::broker::search
