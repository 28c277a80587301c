#ifndef PENSTOCK_BROKER_CORE_ANSWERS_QUERIES_H_
#define PENSTOCK_BROKER_CORE_ANSWERS_QUERIES_H_

#include <cstdint>

#include "broker/core/admin/queue_admin.h"
#include "broker/core/admin/schedules.h"
#include "broker/core/answers/explainer.h"
#include "broker/core/cursors/source_table.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {

// Answers from memory what only the core knows; edges join them with the store (api/task_reader.h).
class Queries {
 public:
  Queries(CoreContext& context, Lifecycle& lifecycle, Sessions& sessions, Dispatcher& dispatcher, Explainer& explainer,
          QueueAdmin& queues)
      : context_(context),
        lifecycle_(lifecycle),
        sessions_(sessions),
        dispatcher_(dispatcher),
        explainer_(explainer),
        queues_(queues) {}

  TaskSnapshot Snapshot(TaskId task);
  void Answer(const ListLanesCommand& command);
  void Answer(const ListRunningCommand& command);
  void Answer(const RecentBlocksCommand& command);
  void Answer(const StatusCommand& command, uint64_t epoch, cursors::SourceTable& sources, const Schedules& schedules);
  void Answer(const SampleQueuesCommand& command, Estimator& estimator);

 private:
  TaskSnapshot RunningSnapshot(const Lease& lease);
  // Adds the newest running tasks of the queue (null: of all queues) up to block `last`.
  void AddRecentLeases(const QueueState* queue, uint64_t last, RecentBlocksReply* reply);
  WorkerView ViewOf(SessionNumber number, const Session& session) const;
  std::vector<WorkerLoad> LoadsOf(const Session& session) const;
  // The first of the lane's segments that may hold runs of this block or later ones.
  uint64_t SegmentOf(const Lane& lane, BlockId block);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Sessions& sessions_;
  Dispatcher& dispatcher_;
  Explainer& explainer_;
  QueueAdmin& queues_;
  bool sampled_ = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ANSWERS_QUERIES_H_
