#include "broker/api/stats/recorder.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "common/logging.h"
#include "common/text.h"

namespace penstock::broker::stats {
namespace {

constexpr Span kSaveDelay = 5 * kSecond;
// For tasks that wait while nothing else happens.
constexpr Span kBacklogSaveDelay = 10 * kMinute;
// A save takes no further record once it has this size.
constexpr size_t kSaveBytes = 512 << 10;
// A stalled disk or replica must not hold up a shutdown.
constexpr absl::Duration kFlushTimeout = absl::Seconds(1);

}  // namespace

void Recorder::EnterEngine() {
  History history;
  if (const std::unique_ptr<StoreReader> store = context_.door.Snapshot()) {
    const absl::Status loaded = history.Load(*store, Keys(context_.partition));
    if (!loaded.ok()) LogFor("api").error("skipped unreadable statistics error=\"{}\"", ToStd(loaded.message()));
  }
  const Time now = context_.ReadingNow().now;
  MutexLock lock(mu_);
  history_ = std::move(history);
  now_ = now;
  save_due_ = kNever;
  if (enabled_) history_.Add({now_, {}, {}}, nullptr);
}

void Recorder::Observe(const std::vector<QueueSample>& changes) {
  const Time now = context_.ReadingNow().now;
  MutexLock lock(inbox_mu_);
  Backlogs::Update& update = update_ ? *update_ : update_.emplace();
  update.time = now;
  for (const QueueSample& queue : changes)
    update.changes[queue.name] = {queue.counters.available, queue.oldest_available};
}

void Recorder::Collect(std::function<void(const absl::Status&)> done, absl::Duration patience) {
  auto receive = [this, done = std::move(done)](Reply reply) {
    if (auto* sample = std::get_if<Sample>(&reply.value)) {
      MutexLock lock(inbox_mu_);
      samples_.emplace_back(std::move(*sample), std::exchange(update_, std::nullopt));
    }
    done(reply.status);
  };
  Ask(context_.door, context_.tickets, TakeStatsCommand(), kSmallCommandBytes, std::move(receive), patience);
}

void Recorder::DrainInboxLocked() {
  std::vector<std::pair<Sample, std::optional<Backlogs::Update>>> samples;
  std::optional<absl::Status> saved;
  {
    MutexLock lock(inbox_mu_);
    samples.swap(samples_);
    saved.swap(saved_);
  }
  for (auto& [sample, update] : samples) {
    // A sample from an earlier term counts as of now.
    sample.time = now_ = std::max(now_, sample.time);
    if (!enabled_) continue;
    if (!sample.empty()) save_due_ = std::min(save_due_, now_ + kSaveDelay);
    if (update) backlogs_.Apply(*update);
    if (update && backlogs_.available() > 0) save_due_ = std::min(save_due_, now_ + kBacklogSaveDelay);
    totals_.Add(sample, tenant_of_);
    history_.Add(std::move(sample), update ? &backlogs_ : nullptr, tenant_of_);
  }
  if (!saved) return;
  history_.EndSave(saved->ok());
  if (!saved->ok()) save_due_ = std::min(save_due_, now_ + kSaveDelay);
}

void Recorder::StartCollect() {
  {
    MutexLock lock(inbox_mu_);
    ++in_flight_;
  }
  // If the command is rejected, the core keeps its counts for the next one.
  Collect([this](const absl::Status&) { OnDone(); }, absl::InfiniteDuration());
}

void Recorder::StartSave(When when) {
  PutRecordsCommand command = {{}, ApiRecord::kStats, {}};
  {
    MutexLock lock(mu_);
    DrainInboxLocked();
    if (!history_.has_data() || (when == When::kDue && now_ < save_due_) ||
        (when == When::kChanged && save_due_ == kNever)) {
      return;
    }
    command.records = history_.BeginSave(kSaveBytes);
    if (!history_.has_unsaved()) save_due_ = kNever;
  }
  if (command.records.empty()) return;
  size_t bytes = kSmallCommandBytes;
  for (const PutRecordsCommand::Record& record : command.records) bytes += sizeof record + record.body.size();
  {
    MutexLock lock(inbox_mu_);
    ++in_flight_;
  }
  Ask(context_.door, context_.tickets, std::move(command), bytes, [this](const Reply& reply) {
    if (!reply.status.ok()) LogFor("api").warn("failed to save statistics error=\"{}\"", ToStd(reply.status.message()));
    {
      MutexLock lock(inbox_mu_);
      saved_ = reply.status;
    }
    OnDone();
  });
}

void Recorder::OnDone() {
  MutexLock lock(inbox_mu_);
  --in_flight_;
  done_.SignalAll();
}

bool Recorder::AwaitIdle(absl::Duration deadline) {
  MutexLock lock(inbox_mu_);
  while (in_flight_ > 0 && ElapsedNow() < deadline) done_.WaitFor(inbox_mu_, deadline - ElapsedNow());
  return in_flight_ == 0;
}

void Recorder::Tick(bool may_write) {
  if (!AwaitIdle(ElapsedNow())) return;
  if (may_write) {
    StartSave(When::kDue);
  } else {
    MutexLock lock(mu_);
    DrainInboxLocked();
  }
  StartCollect();
}

bool Recorder::Flush(bool even_if_idle) {
  const absl::Duration deadline = ElapsedNow() + kFlushTimeout;
  StartCollect();
  if (AwaitIdle(deadline)) {
    StartSave(even_if_idle ? When::kAlways : When::kChanged);
    if (AwaitIdle(deadline)) return true;
  }
  LogFor("api").warn("timed out saving the latest statistics");
  return false;
}

History::Excerpt Recorder::Read(Span window, Time end) {
  MutexLock lock(mu_);
  DrainInboxLocked();
  end = std::min(end, now_);
  return history_.Read(end - window, end, now_);
}

TypeTotals::Entries Recorder::ReadTotals() {
  MutexLock lock(mu_);
  DrainInboxLocked();
  return totals_.entries();
}

}  // namespace penstock::broker::stats
