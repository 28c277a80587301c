#include "broker/api/search/search_calls.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "broker/api/calls.h"
#include "broker/api/search/page_builder.h"
#include "broker/api/search/run_page.h"
#include "broker/api/tasks/task_walk.h"
#include "common/status.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker::search {
namespace {

std::shared_ptr<v1::SearchTasksResponse> ToResponse(PageBuilder& page, Cursor cursor, uint8_t partition) {
  auto response = std::make_shared<v1::SearchTasksResponse>();
  Position& next = cursor.partitions[partition];
  next = page.Finish(response.get());
  if (!next.done()) response->set_next_page_token(cursor.ToString());
  return response;
}

absl::StatusOr<Query> ToQuery(const v1::SearchTasksRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(TaskFilter filter, TaskFilter::MakeForAnyQueue(FieldPath("filter"), request.filter(), limits));
  ASSIGN_OR_RETURN(const uint32_t page_size, ToPageSize(request.page_size(), limits));
  return Query{std::move(filter), nullptr, page_size, request.count_only()};
}

void SearchTasks(Api& api, const v1::SearchTasksRequest& request, v1::SearchTasksResponse* response, Call& call) {
  absl::StatusOr<Query> query = ToQuery(request, api.context.limits);
  if (!query.ok()) return call.End(query.status());
  const absl::StatusOr<Cursor> cursor = Cursor::Parse(request.page_token(), query->filter.hash());
  if (!cursor.ok()) return call.End(cursor.status());
  const std::string_view queues =
      request.filter().queue().empty() ? kAllQueues : std::string_view(request.filter().queue());
  if (!Allows(call.pass().get(), Right::kReadPayloads, queues)) query->pass = call.pass();

  const auto start = [&](SharedAnswers::Done done) {
    const uint8_t partition = api.context.partition;
    RunPage(TaskSourceOf(api.context), PageBuilder(*query, cursor->partitions[partition]),
            [from = *cursor, partition, done = std::move(done)](const absl::Status& status, PageBuilder& page) {
              done(status, status.ok() ? ToResponse(page, from, partition) : nullptr);
            });
  };
  const auto respond = [response, &call](const absl::Status& status, const auto& page) {
    if (status.ok()) response->CopyFrom(*page);
    call.End(status);
  };
  // Only callers from whom nothing is hidden can share a response.
  const absl::Duration max_age = call.caller().max_age;
  if (query->pass != nullptr || max_age == absl::ZeroDuration()) return start(respond);
  api.shared_answers.Get(request, max_age, ElapsedNow(), start, respond);
}

void ClaimSearch(const v1::SearchTasksRequest& request, Claim* claim) {
  ClaimTaskFilter(request.filter(), claim);
  if (request.filter().queue().empty()) claim->queues.clear();
}

// One partition's page, while its tasks move into the merged page.
struct PartPage {
  const v1::SearchTasksResponse* response;
  Position end;
  int taken = 0;

  bool has_task() const { return taken < response->tasks_size(); }
  Position position() const {
    if (!has_task()) return end;
    const v1::Task& task = response->tasks(taken);
    return {TaskId::Parse(task.task_id()).value_or(TaskId()).value() + 1,
            google::protobuf::util::TimeUtil::TimestampToMicroseconds(task.create_time())};
  }
  std::pair<Time, bool> recency() const { return {position().reached, has_task()}; }
};

void MergeCounts(const std::vector<PartPage>& parts, v1::SearchTasksResponse* out) {
  std::map<v1::TaskState, v1::StateCount> sums;
  for (const PartPage& part : parts) {
    for (const v1::StateCount& count : part.response->counts()) {
      const auto [sum, is_first] = sums.try_emplace(count.state(), count);
      if (!is_first) sum->second.set_count(sum->second.count() + count.count());
    }
  }
  for (const auto& [state, sum] : sums) *out->add_counts() = sum;
}

absl::Status MergeSearches(const v1::SearchTasksRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                           v1::SearchTasksResponse* out) {
  RETURN_IF_ERROR(AllAnswered(answers));
  ASSIGN_OR_RETURN(const Query query, ToQuery(request, limits));
  std::vector<PartPage> parts;
  for (const PartAnswer& answer : answers) {
    const auto& response = ResponseOf<v1::SearchTasksResponse>(answer);
    ASSIGN_OR_RETURN(const Cursor next, Cursor::Parse(response.next_page_token(), query.filter.hash()));
    parts.push_back({&response, response.next_page_token().empty() ? Position{0, 0} : next.partitions[parts.size()]});
  }
  MergeCounts(parts, out);
  for (size_t bytes = 0; static_cast<uint32_t>(out->tasks_size()) < query.page_size && bytes < kPageBytes;) {
    PartPage& newest = *std::max_element(
        parts.begin(), parts.end(), [](const PartPage& a, const PartPage& b) { return a.recency() < b.recency(); });
    if (!newest.has_task()) break;  // its next page may have newer tasks than the other partitions
    const v1::Task& task = newest.response->tasks(newest.taken++);
    bytes += task.ByteSizeLong();
    *out->add_tasks() = task;
  }
  Cursor cursor = {query.filter.hash()};
  for (size_t i = 0; i < parts.size(); ++i) cursor.partitions[i] = parts[i].position();
  const bool done =
      std::all_of(parts.begin(), parts.end(), [](const PartPage& part) { return part.position().done(); });
  if (!done) out->set_next_page_token(cursor.ToString());
  return absl::OkStatus();
}

}  // namespace

Method SearchTasksMethod() {
  return Unary<v1::SearchTasksRequest, v1::SearchTasksResponse>(
      kAsks, Right::kRead, scope::Of<ClaimSearch, ScopeRule::Visibility::kFilteredByHandler>(),
      route::ByQueueOrFanOut<MergeSearches>(), SearchTasks);
}

}  // namespace penstock::broker::search
