#include "broker/cluster/followers.h"

#include <algorithm>
#include <utility>

namespace penstock::broker {

const Followers::Follower& Followers::OnProgress(const Progress& progress, Span now) {
  Follower& follower = all_[progress.from];
  follower.heard = now;
  follower.health = progress.health;
  const bool is_new = follower.round == 0;
  if (is_new || progress.missing == follower.round || follower.state != Follower::State::kFollows) {
    GoBack(progress, &follower);
  } else if (const CommitId& common = Common(progress); log_.Has(common)) {
    follower.synced = std::max(follower.synced, common.sequence);
    follower.sent = std::max(follower.sent, follower.synced);
  }
  while (!follower.unconfirmed.empty() && follower.unconfirmed.front().last <= follower.synced) {
    follower.unconfirmed_bytes -= follower.unconfirmed.front().bytes;
    follower.unconfirmed.pop_front();
  }
  return follower;
}

// What counts is in every later leader's log, so nobody has to search for the place where two logs part.
const CommitId& Followers::Common(const Progress& progress) const {
  return log_.Has(progress.synced) ? progress.synced : progress.counted;
}

void Followers::GoBack(const Progress& progress, Follower* follower) const {
  const CommitId& common = Common(progress);
  if (log_.Has(common)) {
    follower->state = Follower::State::kFollows;
    follower->synced = follower->sent = common.sequence;
  } else {
    follower->state = common.sequence < log_.base().sequence ? Follower::State::kNeedsCopy : Follower::State::kForeign;
    follower->synced = 0;
  }
  ++follower->round;
  follower->unconfirmed.clear();
  follower->unconfirmed_bytes = 0;
}

Entries Followers::Next(BrokerId to, uint64_t counted, Follower* follower) {
  Entries message{to, epoch_, follower->round, log_.At(follower->sent), {}, counted};
  if (follower->unconfirmed_bytes >= limits_.window_bytes) return message;
  size_t bytes = 0;
  while (follower->sent < log_.last().sequence && bytes < limits_.message_bytes) {
    std::optional<Entry> entry = log_.Read(follower->sent + 1);
    if (!entry) break;
    bytes += sizeof(CommitId) + entry->operations->size();
    message.entries.push_back(*std::move(entry));
    ++follower->sent;
  }
  if (bytes > 0) follower->unconfirmed.push_back({follower->sent, bytes});
  follower->unconfirmed_bytes += bytes;
  return message;
}

void Followers::Send(uint64_t counted, Span now, std::vector<Entries>* out) {
  for (auto& [id, follower] : all_) {
    if (follower.state != Follower::State::kFollows) continue;
    if (follower.sent < log_.base().sequence) {
      follower.state = Follower::State::kNeedsCopy;
      continue;
    }
    while (true) {
      Entries message = Next(id, counted, &follower);
      if (message.entries.empty() && now < follower.probe_at) break;
      follower.probe_at = now + limits_.probe_every;
      out->push_back(std::move(message));
    }
  }
}

std::vector<BrokerId> Followers::HoldersOf(uint64_t sequence, StoreHealth worst) const {
  std::vector<BrokerId> holders;
  for (const auto& [id, follower] : all_) {
    if (follower.health > worst) continue;
    if (follower.state == Follower::State::kFollows && follower.synced >= sequence) holders.push_back(id);
  }
  return holders;
}

}  // namespace penstock::broker
