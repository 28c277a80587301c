#include "broker/api/admin/status_feed.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace penstock::broker {

void StatusFeed::Get(Done done) {
  {
    MutexLock lock(mu_);
    if (asking_) {
      waiting_.push_back(std::move(done));
      return;
    }
    asking_ = true;
    asked_.push_back(std::move(done));
  }
  AskNow({});
}

void StatusFeed::GetRecent(absl::Duration max_age, absl::Duration now, Done done) {
  std::shared_ptr<const StatusReply> recent;
  {
    MutexLock lock(mu_);
    if (now - recent_asked_ <= max_age) recent = recent_;
    if (recent == nullptr) {
      wait_for_recent_.push_back(done);
      if (wait_for_recent_.size() > 1) return;
      recent_asked_ = now;
      recent_ = nullptr;
    }
  }
  if (recent != nullptr) return done(recent);
  Get([this](const Answer& answer) {
    std::vector<Done> waiting;
    {
      MutexLock lock(mu_);
      if (answer.ok()) recent_ = *answer;
      waiting = std::exchange(wait_for_recent_, {});
    }
    for (const Done& one : waiting) one(answer);
  });
}

void StatusFeed::AskNow(StatusCommand command) {
  command.limit = kStatusPart;
  Ask(door_, tickets_, std::move(command), kSmallCommandBytes, [this](Reply reply) { OnReply(std::move(reply)); });
}

void StatusFeed::OnReply(Reply reply) {
  auto* part = std::get_if<StatusReply>(&reply.value);
  if (reply.status.ok() && part == nullptr)
    reply.status = absl::InternalError("internal error: unexpected response from the broker core");
  if (!reply.status.ok()) {
    parts_ = {};
    Finish(reply.status);
    return;
  }
  StatusReply all = std::exchange(parts_, {});
  if (all.queues.empty()) all.queues.reserve(last_queue_count_);
  std::move(part->queues.begin(), part->queues.end(), std::back_inserter(all.queues));
  std::move(part->workers.begin(), part->workers.end(), std::back_inserter(all.workers));
  part->queues = std::move(all.queues);
  part->workers = std::move(all.workers);
  if (!part->more_queues && !part->more_workers) {
    last_queue_count_ = part->queues.size();
    Finish(std::make_shared<const StatusReply>(std::move(*part)));
    return;
  }
  StatusCommand next;
  if (part->more_queues) {
    next.after = part->queues.back().name;
  } else {
    next.after_worker = part->workers.empty() ? SessionNumber() : part->workers.back().number;
  }
  parts_ = std::move(*part);
  AskNow(std::move(next));
}

void StatusFeed::Finish(const Answer& answer) {
  std::vector<Done> asked;
  bool again = false;
  {
    MutexLock lock(mu_);
    asked = std::exchange(asked_, std::exchange(waiting_, {}));
    again = !asked_.empty();
    asking_ = again;
  }
  for (const Done& done : asked) done(answer);
  if (again) AskNow({});
}

}  // namespace penstock::broker
