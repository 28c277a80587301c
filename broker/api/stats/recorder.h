#ifndef PENSTOCK_BROKER_API_STATS_RECORDER_H_
#define PENSTOCK_BROKER_API_STATS_RECORDER_H_

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "broker/api/api_context.h"
#include "broker/api/stats/history.h"
#include "broker/api/stats/type_totals.h"
#include "common/mutex.h"

namespace penstock::broker::stats {

// Moves samples from the core into a partition's history, and saves that through the commit path, so that replicas and
// backups have it. Only tasks trigger a save; idle intervals stay in memory until the next one.
//
// EnterEngine, Tick and Flush: one thread at a time. The others: any thread. The commit thread only fills an inbox.
class Recorder {
 public:
  // Unless `enabled`, the stored history is only read (inspection mode).
  Recorder(ApiContext& context, bool enabled, TenantOf tenant_of = nullptr)
      : context_(context), enabled_(enabled), tenant_of_(std::move(tenant_of)) {}

  // Loads the history, which another leader may have extended.
  void EnterEngine();
  // Takes the changes from a QueueFeed, so that the next sample records the backlogs.
  void Observe(const std::vector<QueueSample>& changes);
  // Call once per second while leading. Does not wait.
  void Tick(bool may_write);
  // Saves the latest counts before a shutdown. Returns false if that takes more than a second.
  bool Flush(bool even_if_idle);

  // Takes a sample from the core. `done` must not block.
  void Collect(std::function<void(const absl::Status&)> done, absl::Duration patience);
  // `end` is partition time, and is capped at the time of the latest sample.
  History::Excerpt Read(Span window, Time end);
  // The sum of all samples since the broker started.
  TypeTotals::Entries ReadTotals();
  const TenantOf& tenant_of() const { return tenant_of_; }

 private:
  void DrainInboxLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void StartCollect();
  enum class When { kDue, kChanged, kAlways };
  void StartSave(When when);
  void OnDone();
  // Returns false if a started command is still in flight at `deadline`.
  bool AwaitIdle(absl::Duration deadline);

  ApiContext& context_;
  const bool enabled_;
  const TenantOf tenant_of_;

  Mutex mu_;
  History history_ ABSL_GUARDED_BY(mu_);
  Backlogs backlogs_ ABSL_GUARDED_BY(mu_);
  TypeTotals totals_ ABSL_GUARDED_BY(mu_);
  Time now_ ABSL_GUARDED_BY(mu_) = 0;
  Time save_due_ ABSL_GUARDED_BY(mu_) = kNever;

  Mutex inbox_mu_ ABSL_ACQUIRED_AFTER(mu_);
  CondVar done_;
  int in_flight_ ABSL_GUARDED_BY(inbox_mu_) = 0;
  std::optional<Backlogs::Update> update_ ABSL_GUARDED_BY(inbox_mu_);
  std::vector<std::pair<Sample, std::optional<Backlogs::Update>>> samples_ ABSL_GUARDED_BY(inbox_mu_);
  std::optional<absl::Status> saved_ ABSL_GUARDED_BY(inbox_mu_);
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_API_STATS_RECORDER_H_
