#ifndef PENSTOCK_BROKER_API_BROADCAST_CHANNELS_H_
#define PENSTOCK_BROKER_API_BROADCAST_CHANNELS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/mutex.h"
#include "common/random.h"

namespace penstock::broker::broadcast {

struct Item {
  std::string key;
  std::string data;
};
using Items = std::vector<std::shared_ptr<const Item>>;

struct Cursor {
  std::string epoch;      // changes when all messages are dropped
  uint64_t sequence = 0;  // of the last message that was seen; shared by all channels
};

struct Query {
  std::string channel;
  std::string key_prefix;
  Cursor after;
};

struct Page {
  Items items;
  Cursor next;
  bool missed = false;
};

// The broadcast channels of one partition (broadcast_service.proto). Thread-safe. Times are Now::elapsed.
class Channels {
 public:
  explicit Channels(size_t max_watchers) : max_watchers_(max_watchers) {}

  void Publish(const std::string& name, const Items& items, absl::Duration expiry);
  Cursor Newest() const;
  // Exceeds `max_bytes` only for a single message.
  Page Read(const Query& query, size_t max_bytes) const;

  // Calls `wake`, without a lock, whenever Read has something to report, possibly at once. `query` identifies the
  // watcher, and must live until Unwatch. ResourceExhausted: too many watchers.
  absl::Status Watch(const Query* query, const std::function<void()>& wake);
  void Unwatch(const Query* query);

  void Expire(absl::Duration now);
  // Drops all messages, so that readers do not receive them again if this broker regains the leadership.
  void Reset();

 private:
  struct Entry {
    uint64_t sequence = 0;
    absl::Duration expiry;
    std::shared_ptr<const Item> item;
  };
  struct Channel {
    std::deque<Entry> entries;
    size_t bytes = 0;
    uint64_t last_dropped = 0;
    absl::Duration last_expiry;
  };
  using Table = std::map<std::string, Channel>;

  void Resize(Table::iterator channel, size_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Removes the channel itself if it has no messages.
  void DropOldest(Table::iterator channel) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const size_t max_watchers_;
  mutable Mutex mu_;
  Cursor newest_ ABSL_GUARDED_BY(mu_) = {RandomHexId()};
  Table channels_ ABSL_GUARDED_BY(mu_);
  std::set<std::pair<size_t, std::string>> by_size_ ABSL_GUARDED_BY(mu_);
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<std::string, std::map<const Query*, std::function<void()>>> watchers_ ABSL_GUARDED_BY(mu_);
  size_t watcher_count_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::broker::broadcast

#endif  // PENSTOCK_BROKER_API_BROADCAST_CHANNELS_H_
