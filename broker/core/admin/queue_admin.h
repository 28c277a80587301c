#ifndef PENSTOCK_BROKER_CORE_ADMIN_QUEUE_ADMIN_H_
#define PENSTOCK_BROKER_CORE_ADMIN_QUEUE_ADMIN_H_

#include <optional>
#include <string_view>

#include "broker/core/admin/pauses.h"
#include "broker/core/answers/estimator.h"
#include "broker/core/dead_letter/overview.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"

namespace penstock::broker {

// What operators do to queues and their dead tasks.
class QueueAdmin {
 public:
  QueueAdmin(CoreContext& context, Enqueuer& enqueuer, Lifecycle& lifecycle, Timers& timers, Dispatcher& dispatcher,
             Estimator& estimator)
      : context_(context),
        enqueuer_(enqueuer),
        lifecycle_(lifecycle),
        timers_(timers),
        dispatcher_(dispatcher),
        estimator_(estimator),
        pauses_(context, dispatcher.meters()) {}

  void Apply(const QueueCommand& command);
  // `find_compensated` returns the workflow because of which a redrive must skip a task, or an empty ID.
  void Apply(const DeadTasksCommand& command, absl::FunctionRef<TaskId(TaskId)> find_compensated);
  void Apply(const ListKeysCommand& command);
  void Apply(const ReleaseKeyCommand& command);

  // After a recovery. Applies this broker's options to the settings that nobody chose.
  void Restore();
  // Ends pauses whose time is over. Bounded work: the next may be due at once.
  void Tick();
  Time next_due() const { return pauses_.next_end(); }

  // Null: there is none, and who asked is told so.
  QueueState* Find(Ticket ticket, std::string_view name);
  // The queue as operators see it.
  QueueView View(QueueState* queue);

 private:
  absl::Status Change(const QueueCommand& command, QueueReply* reply);
  absl::StatusOr<QueueState*> Create(const QueueCommand& command);
  absl::Status Update(const QueueCommand& command, QueueState* queue);
  // The settings after the command, if they are valid and the caller may choose them.
  absl::StatusOr<QueueSettings> ChangeSettings(const QueueCommand& command, const QueueSettings& before);
  uint64_t Purge(QueueState* queue);
  absl::Status Delete(QueueState* queue, bool force);
  // Its settings, or what is paused of it, or whether it drains.
  void Changed(const QueueState& queue);
  std::optional<PauseView> PauseOf(const QueueState& queue, uint64_t key) const;
  void ReleaseDeadKeys(const QueueState& queue);

  CoreContext& context_;
  Enqueuer& enqueuer_;
  Lifecycle& lifecycle_;
  Timers& timers_;
  Dispatcher& dispatcher_;
  Estimator& estimator_;
  Pauses pauses_;
  dead_letter::Overview dead_letters_{context_.state, lifecycle_, dispatcher_};
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_QUEUE_ADMIN_H_
