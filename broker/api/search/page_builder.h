#ifndef PENSTOCK_BROKER_API_SEARCH_PAGE_BUILDER_H_
#define PENSTOCK_BROKER_API_SEARCH_PAGE_BUILDER_H_

#include <bitset>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "broker/api/access/gate.h"
#include "broker/api/search/block_window.h"
#include "broker/api/search/cursor.h"
#include "broker/api/tasks/task_filter.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/core/command.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::search {

struct Query {
  TaskFilter filter;
  std::shared_ptr<const Pass> pass;  // null: the caller may read everything
  uint32_t page_size = 0;
  bool count_only = false;
  std::optional<Time> created_since = {};  // partition time
};

// Collects one page of one partition. Until it is complete, pass the reply to NextCommand() to Advance().
class PageBuilder {
 public:
  PageBuilder(Query query, Position from) : query_(std::move(query)), position_(from) {}

  bool complete() const;
  RecentBlocksCommand NextCommand() const;
  // `reader` is a snapshot from after the reply.
  absl::Status Advance(const RecentBlocksReply& core, TaskReader& reader);
  // A filter with a unique key uses these instead.
  bool by_key() const { return !query_.filter.unique_key().empty(); }
  ListByKeyCommand NextKeyCommand() const {
    return {{}, query_.filter.queue(), query_.filter.unique_key(), TaskId(position_.before)};
  }
  absl::Status Advance(const ListByKeyReply& core, TaskReader& reader);
  // Adds the tasks or counts, and returns where the next page starts.
  Position Finish(v1::SearchTasksResponse* response);
  // The same for a bulk job, which sets `next` itself.
  Position Finish(TaskPage* page);

 private:
  using ReadTask = absl::FunctionRef<absl::Status(const TaskParts& parts, v1::Task* task)>;

  uint64_t last_block() const { return TaskId(position_.before - 1).block(); }
  bool WantsUnstarted() const;
  bool MayMatch(const RecordSummary& record, TaskReader& reader) const;
  bool IsLiveLane(QueueId queue, LaneId lane) const;
  // Notes how far back the search has come. Returns whether the filter accepts the time.
  bool Reach(Time wall_create_time);
  // True the first time that it sees a task of the current block.
  bool FirstVisit(TaskId task);

  // Moves the position back to the end of the previous block.
  void MoveBefore(uint64_t block, const TaskReader& reader);
  // True: it has visited the entire range.
  absl::StatusOr<bool> VisitRange(const RecentBlocksReply& core, const BlockRange& range, Sources sources,
                                  TaskReader& reader);
  absl::Status VisitBlock(uint64_t id, const BlockParts& parts, TaskReader& reader);
  absl::Status VisitCompleted(uint64_t block, const HistoryAddress& address, TaskReader& reader);
  absl::Status VisitUnstarted(uint64_t id, const BlockParts& parts, TaskReader& reader);
  // Counts a task of a searched queue without reading it. False: it must be read.
  bool CountUnread(TaskId task, v1::TaskState state);
  absl::Status ConsiderStored(TaskId task, TaskReader& reader);
  absl::Status Consider(TaskId id, TaskReader& reader, ReadTask read);

  const Query query_;
  Position position_;
  Time oldest_wanted_ = query_.filter.start_create_time();  // wall time
  absl::flat_hash_map<QueueId, LaneId> first_lanes_;        // of the queues that are searched
  std::bitset<TaskId::kSlotsMax> visited_;
  // The newest matches: at most one more than a page, which shows that there is another page.
  std::map<TaskId, v1::Task, std::greater<>> tasks_;
  std::map<v1::TaskState, uint64_t> counts_;
  bool had_partial_window_ = false;
  size_t cost_ = 0;
  uint64_t examined_ = 0;
};

}  // namespace penstock::broker::search

#endif  // PENSTOCK_BROKER_API_SEARCH_PAGE_BUILDER_H_
