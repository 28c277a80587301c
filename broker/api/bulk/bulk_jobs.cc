#include "broker/api/bulk/bulk_jobs.h"

#include <algorithm>
#include <utility>

#include "broker/api/tasks/task_walk.h"
#include "common/logging.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

void Log(const BulkAnswer& answer) {
  const v1::BulkJob& job = *answer.answer;
  if (answer.news == BulkAnswer::News::kStarted) {
    LogFor("bulk").info("job started id={} action={} queue={}", job.job_id(), WordOf(job.spec().action()),
                        job.spec().filter().queue());
  } else if (answer.news == BulkAnswer::News::kEnded) {
    LogFor("bulk").info("job ended id={} state={} seen={} matched={} changed={} skipped={} error=\"{}\"", job.job_id(),
                        v1::BulkJobState_Name(job.state()), job.seen(), job.matched(), job.changed(), job.skipped(),
                        job.error());
  }
}

}  // namespace

BulkJobs::BulkJobs(ApiContext& context, const Options& options)
    : context_(context), source_(TaskSourceOf(context)), core_(options), thread_([this] { Run(); }) {}

Now BulkJobs::PartitionNow() const {
  Now now = context_.clock.Read();
  now.wall -= ToDuration(context_.door.WallOffset());
  return now;
}

// --- what callers ask ---

void BulkJobs::Start(BulkOrder order, Done done) {
  Tell([&](BulkCore& core, const Now& now, BulkEffects* effects) {
    core.Start(now, std::move(order), std::move(done), effects);
    return false;
  });
}

absl::StatusOr<v1::BulkJob> BulkJobs::Get(const std::string& id) const {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(v1::BulkJob job, core_.Get(id));
  ToWallTime(context_.door.WallOffset(), &job);
  return job;
}

absl::StatusOr<std::vector<v1::BulkJob>> BulkJobs::List() const {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(std::vector<v1::BulkJob> jobs, core_.List());
  for (v1::BulkJob& job : jobs) ToWallTime(context_.door.WallOffset(), &job);
  return jobs;
}

void BulkJobs::End(const std::string& id, Done done) {
  Tell([&](BulkCore& core, const Now&, BulkEffects* effects) {
    core.End(id, std::move(done), effects);
    return true;
  });
}

BulkJobs::Figures BulkJobs::figures() const {
  MutexLock lock(mu_);
  return core_.figures();
}

// --- the engine comes and goes ---

void BulkJobs::EnterEngine() {
  BulkCore::Jobs jobs;
  if (const std::unique_ptr<StoreReader> store = context_.door.Snapshot(); store != nullptr) {
    jobs = BulkCore::ReadJobs(*store, context_.partition, context_.limits);
  }
  const auto running = std::count_if(jobs.begin(), jobs.end(), [](const auto& entry) { return !entry.second->over(); });
  bool runs = false;
  {
    MutexLock lock(mu_);
    core_.Enter(PartitionNow(), std::move(jobs));
    runs = core_.runs();
  }
  if (running > 0 && runs) LogFor("bulk").info("jobs resumed running={}", running);
  changed_.SignalAll();
}

void BulkJobs::LeaveEngine() {
  Tell([](BulkCore& core, const Now&, BulkEffects* effects) {
    core.Leave(effects);
    return false;
  });
}

void BulkJobs::LookAtClock() {
  {
    MutexLock lock(mu_);  // the thread has looked at the clock and waits, or is about to look
  }
  changed_.SignalAll();
}

void BulkJobs::Stop() {
  {
    MutexLock lock(mu_);
    core_.BeginStop();
  }
  changed_.SignalAll();
  if (!thread_.joinable()) return;
  thread_.join();
  LeaveEngine();
}

// --- the thread ---

void BulkJobs::Run() {
  while (true) {
    BulkEffects effects;
    {
      MutexLock lock(mu_);
      while (true) {
        const absl::Duration wait = core_.Step(PartitionNow(), &effects);
        if (!effects.empty()) break;
        if (core_.stopping() && core_.idle()) return;
        changed_.WaitFor(mu_, wait);
      }
    }
    Do(std::move(effects));
  }
}

// --- without the lock ---

template <class What>
void BulkJobs::Tell(What what) {
  BulkEffects effects;
  bool news = false;
  {
    MutexLock lock(mu_);
    news = what(core_, PartitionNow(), &effects);
  }
  if (news) changed_.SignalAll();
  Do(std::move(effects));
}

void BulkJobs::Do(BulkEffects effects) {
  for (BulkPost& post : effects.posts) {
    source_->Ask(std::move(post.command), post.bytes, [this, heard = std::move(post.heard)](Reply reply) {
      Tell([&](BulkCore&, const Now& now, BulkEffects* more) { return heard(now, std::move(reply), more); });
    });
  }
  for (BulkRerun& rerun : effects.reruns) {
    RerunTasks(source_, context_.limits, std::move(rerun.page),
               [this, heard = std::move(rerun.heard)](const std::vector<absl::Status>& outcomes) {
                 Tell([&](auto&&...) { return heard(outcomes); });
               });
  }
  for (BulkLook& look : effects.looks) {
    TaskWalk::Done done = [this, heard = std::move(look.heard)](absl::StatusOr<TaskPage> page) {
      Tell([&](auto&&...) { return heard(std::move(page)); });
    };
    FindTasks(source_, look.request, std::move(done));
  }
  for (BulkCheck& check : effects.checks) {
    const auto tell = [this, heard = std::move(check.heard)](const absl::StatusOr<std::vector<CheckedTask>>& fates) {
      Tell([&](auto&&...) { return heard(fates); });
    };
    const absl::Status refused = source_->Read([inquiry = check.inquiry, tell](std::unique_ptr<TaskReader> reader) {
      const absl::StatusOr<std::vector<CheckedTask>> fates = ReadFates(*inquiry, reader.get());
      reader.reset();
      tell(fates);
    });
    if (!refused.ok()) tell(refused);
  }
  if (effects.await_room != nullptr) {
    context_.door.WhenRoom([this, heard = std::move(effects.await_room)] { Tell([&](auto&&...) { return heard(); }); });
  }
  for (BulkAnswer& answer : effects.answers) {
    if (answer.answer.ok()) {
      Log(answer);
      ToWallTime(context_.door.WallOffset(), &*answer.answer);
    }
    for (const Done& done : answer.waiting) done(answer.answer);
  }
}

}  // namespace penstock::broker
