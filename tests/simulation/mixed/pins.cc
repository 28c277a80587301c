#include "tests/simulation/mixed/pins.h"

#include <algorithm>

namespace penstock::broker::mixed {

void Pins::StepSent(TaskId task, const std::string& release, Time now) {
  History& history = tasks_[task];
  if (!Possible(history, now).contains("")) return;
  // A step cannot undo a move that is sent later.
  history.claims.push_back({std::make_shared<Change>(Change{release, now, now})});
  JoinBulkMove(&history);
}

void Pins::StepRequired(TaskId task, const std::string& queue, Time now) {
  History& history = tasks_[task];
  history.started = std::min(history.started, now);
  history.queue = queue;
}

Pins::ChangeRef Pins::MoveSent(TaskId task, const std::string& release, Time now) {
  const auto move = std::make_shared<Change>(Change{release, now});
  History& history = tasks_[task];
  history.claims.push_back({move});
  JoinBulkMove(&history);
  return move;
}

void Pins::MoveAnswered(TaskId task, const ChangeRef& move, bool applied, Time now) {
  move->ended = now;
  std::vector<Claim>& claims = tasks_.at(task).claims;
  std::erase_if(claims, [&](const Claim& claim) { return claim.change == move; });
  if (applied) claims.push_back({move, /*certain=*/true});
}

void Pins::BulkMoveSent(const std::string& queue, const std::string& from, const std::string& to, Time now) {
  bulk_ = {queue, from, std::make_shared<Change>(Change{to, now})};
  all_bulk_moves_.push_back(bulk_);
  for (auto& [task, history] : tasks_) JoinBulkMove(&history);
}

void Pins::JoinBulkMove(History* history) const {
  if (!bulk_move_running() || !Possible(*history, bulk_.change->sent).contains(bulk_.from)) return;
  const bool joined = std::any_of(history->claims.begin(), history->claims.end(),
                                  [&](const Claim& claim) { return claim.change == bulk_.change; });
  if (!joined) history->claims.push_back({bulk_.change});
}

void Pins::BulkMoveEnded(bool completed, Time now) {
  bulk_.change->ended = now;
  for (auto& [task, history] : tasks_) {
    const bool selected = completed && history.parent.empty() && history.queue == bulk_.queue &&
                          Possible(history, bulk_.change->sent, bulk_.change) == std::set{bulk_.from};
    for (Claim& claim : history.claims) claim.certain |= selected && claim.change == bulk_.change;
  }
  bulk_ = {};
}

std::set<std::string> Pins::Possible(TaskId task, Time since, bool started) const {
  const auto found = tasks_.find(task);
  History history = found == tasks_.end() ? History() : found->second;
  if (started) history.started = 0;
  return Possible(history, since);
}

std::set<std::string> Pins::Possible(const History& history, Time since, const ChangeRef& ignored) const {
  Time last_move = 0;  // it has replaced all changes that ended before it was sent
  for (const Claim& claim : history.claims) {
    if (claim.certain && claim.change->ended < since) last_move = std::max(last_move, claim.change->sent);
  }
  std::set<std::string> releases;
  if (last_move == 0 && history.started >= since) releases.emplace();
  for (const Claim& claim : history.claims) {
    if (claim.change != ignored && claim.change->ended >= last_move) releases.insert(claim.change->release);
  }
  if (!history.parent.empty()) AddInherited(history.parent, last_move, &releases);
  return releases;
}

void Pins::AddInherited(TaskId parent, Time since, std::set<std::string>* releases) const {
  for (auto ancestor = tasks_.find(parent); ancestor != tasks_.end(); ancestor = tasks_.find(ancestor->second.parent)) {
    for (const Claim& claim : ancestor->second.claims) {
      if (claim.change->ended >= since) releases->insert(claim.change->release);
    }
  }
  for (const BulkMove& move : all_bulk_moves_) {
    if (move.change->ended >= since && releases->contains(move.from)) releases->insert(move.change->release);
  }
}

}  // namespace penstock::broker::mixed
