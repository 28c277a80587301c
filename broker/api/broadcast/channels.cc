#include "broker/api/broadcast/channels.h"

#include <algorithm>

#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::broadcast {
namespace {

constexpr size_t kMaxBytes = size_t{32} << 20;
constexpr size_t kChannelOverhead = 1'536;
constexpr size_t kItemOverhead = 160;
// An empty channel stays this long, to tell late readers that they have missed messages.
constexpr absl::Duration kEmptyChannelLifetime = absl::Hours(24);
// Beyond this many channels, empty ones are removed early, so that they cannot displace messages.
constexpr size_t kRememberedChannels = 4'096;

size_t BytesOf(const Item& item) { return kItemOverhead + item.key.size() + item.data.size(); }

}  // namespace

void Channels::Publish(const std::string& name, const Items& items, absl::Duration expiry) {
  std::vector<std::function<void()>> wakes;
  {
    const MutexLock lock(mu_);
    const auto channel = channels_.try_emplace(name).first;
    size_t bytes = std::max(channel->second.bytes, kChannelOverhead);
    for (const auto& item : items) {
      channel->second.entries.push_back({++newest_.sequence, expiry, item});
      bytes += BytesOf(*item);
    }
    channel->second.last_expiry = expiry;
    Resize(channel, bytes);
    while (bytes_ > kMaxBytes) DropOldest(channels_.find(by_size_.rbegin()->second));

    const auto watchers = watchers_.find(name);
    if (watchers == watchers_.end()) return;
    for (const auto& watcher : watchers->second) {
      const auto matches = [&](const auto& item) { return item->key.starts_with(watcher.first->key_prefix); };
      if (std::any_of(items.begin(), items.end(), matches)) wakes.push_back(watcher.second);
    }
  }
  for (const auto& wake : wakes) wake();
}

Cursor Channels::Newest() const {
  const MutexLock lock(mu_);
  return newest_;
}

Page Channels::Read(const Query& query, size_t max_bytes) const {
  const MutexLock lock(mu_);
  Page page{.items = {}, .next = newest_, .missed = query.after.epoch != newest_.epoch};
  const auto channel = channels_.find(query.channel);
  if (channel == channels_.end()) return page;
  const uint64_t after = page.missed ? 0 : query.after.sequence;
  if (after < channel->second.last_dropped) page.missed = true;
  const std::deque<Entry>& entries = channel->second.entries;
  const auto was_seen = [after](const Entry& entry) { return entry.sequence <= after; };
  size_t bytes = 0;
  for (auto entry = std::partition_point(entries.begin(), entries.end(), was_seen); entry != entries.end(); ++entry) {
    if (!entry->item->key.starts_with(query.key_prefix)) continue;
    bytes += BytesOf(*entry->item);
    if (bytes > max_bytes && !page.items.empty()) {
      page.next.sequence = entry->sequence - 1;
      break;
    }
    page.items.push_back(entry->item);
  }
  return page;
}

absl::Status Channels::Watch(const Query* query, const std::function<void()>& wake) {
  {
    const MutexLock lock(mu_);
    if (watcher_count_ >= max_watchers_) {
      return LimitReached(
          "limits.polls",
          fmt::format("{} broadcast reads are already waiting (limits.polls); retry later", watcher_count_),
          absl::Seconds(1));
    }
    watchers_[query->channel].emplace(query, wake);
    ++watcher_count_;
  }
  if (const Page page = Read(*query, 0); page.missed || !page.items.empty()) wake();
  return absl::OkStatus();
}

void Channels::Unwatch(const Query* query) {
  const MutexLock lock(mu_);
  const auto watchers = watchers_.find(query->channel);
  if (watchers == watchers_.end()) return;
  watcher_count_ -= watchers->second.erase(query);
  if (watchers->second.empty()) watchers_.erase(watchers);
}

void Channels::Expire(absl::Duration now) {
  const MutexLock lock(mu_);
  for (auto next = channels_.begin(); next != channels_.end();) {
    const auto channel = next++;
    const std::deque<Entry>& entries = channel->second.entries;
    while (!entries.empty() && entries.front().expiry <= now) DropOldest(channel);
    const bool is_old = channel->second.last_expiry + kEmptyChannelLifetime <= now;
    if (entries.empty() && (is_old || channels_.size() > kRememberedChannels)) DropOldest(channel);
  }
}

void Channels::Reset() {
  const MutexLock lock(mu_);
  newest_ = {RandomHexId()};
  channels_.clear();
  by_size_.clear();
  bytes_ = 0;
}

void Channels::Resize(Table::iterator channel, size_t bytes) {
  by_size_.erase({channel->second.bytes, channel->first});
  bytes_ = bytes_ - channel->second.bytes + bytes;
  channel->second.bytes = bytes;
  if (bytes > 0) by_size_.emplace(bytes, channel->first);
}

void Channels::DropOldest(Table::iterator channel) {
  std::deque<Entry>& entries = channel->second.entries;
  if (entries.empty()) {
    Resize(channel, 0);
    channels_.erase(channel);
    return;
  }
  channel->second.last_dropped = entries.front().sequence;
  Resize(channel, channel->second.bytes - BytesOf(*entries.front().item));
  entries.pop_front();
  if (entries.empty()) entries = std::deque<Entry>();  // frees the index of a channel that was once large
}

}  // namespace penstock::broker::broadcast
