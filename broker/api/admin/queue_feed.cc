#include "broker/api/admin/queue_feed.h"

#include <iterator>
#include <variant>

namespace penstock::broker {

void QueueFeed::Poll() {
  if (!polling_.exchange(true)) Request(QueueId());
}

void QueueFeed::Request(QueueId after) {
  Ask(door_, tickets_, SampleQueuesCommand{{}, after, std::exchange(needs_restart_, false)}, kSmallCommandBytes,
      [this](Reply reply) { OnReply(std::move(reply)); });
}

void QueueFeed::OnReply(Reply reply) {
  if (auto* page = std::get_if<QueueSamplesReply>(&reply.value)) {
    if (page->restarted) {
      restarted_ = true;
      samples_.clear();
    }
    std::move(page->queues.begin(), page->queues.end(), std::back_inserter(samples_));
    if (page->more) return Request(samples_.back().id);
    receive_(TakeChanges());
  } else {
    needs_restart_ = true;  // the core may have run the command
  }
  polling_ = false;
}

std::vector<QueueSample> QueueFeed::TakeChanges() {
  std::vector<QueueSample> changes = std::exchange(samples_, {});
  absl::flat_hash_map<QueueId, std::string> deleted;
  if (std::exchange(restarted_, false)) deleted.swap(names_);
  for (const QueueSample& queue : changes) {
    if (queue.deleted) {
      deleted.insert(names_.extract(queue.id));
      continue;
    }
    names_.try_emplace(queue.id, queue.name);
    // After a lost commit, the ID may belong to another queue.
    const auto known = deleted.find(queue.id);
    if (known != deleted.end() && known->second == queue.name) deleted.erase(known);
  }
  std::vector<QueueSample> ordered;
  ordered.reserve(deleted.size() + changes.size());
  for (auto& [id, name] : deleted) ordered.push_back({.id = id, .name = std::move(name), .deleted = true});
  for (QueueSample& queue : changes) {
    if (!queue.deleted) ordered.push_back(std::move(queue));
  }
  return ordered;
}

}  // namespace penstock::broker
