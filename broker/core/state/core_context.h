#ifndef PENSTOCK_BROKER_CORE_STATE_CORE_CONTEXT_H_
#define PENSTOCK_BROKER_CORE_STATE_CORE_CONTEXT_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "broker/core/cache/block_cache.h"
#include "broker/core/effects.h"
#include "broker/core/history/open_history.h"
#include "broker/core/options.h"
#include "broker/core/quota/accounts.h"
#include "broker/core/schedule_runs/tracker.h"
#include "broker/core/state/clock_note.h"
#include "broker/core/state/commit_builder.h"
#include "broker/core/state/core_state.h"
#include "broker/core/state/lane_head.h"
#include "broker/core/stats/collector.h"
#include "broker/core/summaries/summaries.h"
#include "broker/core/usage/ledger.h"
#include "broker/storage/history.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "common/text.h"

namespace penstock::broker {

// What the parts of the core share: the state, the batch being built, and the moment it is built at. Owned by
// BrokerCore.
struct CoreContext {
  CoreContext(const CoreOptions& core_options, const StoreReader& store)
      : options(core_options),
        keys(core_options.partition),
        state(core_options.partition),
        commit(store, state.young()),
        blocks(store, keys, state, core_options.block_cache_bytes, core_options.shelves),
        heads(state) {}

  const CoreOptions options;
  const Keys keys;
  CoreState state;
  CommitBuilder commit;
  BlockCache blocks;
  LaneHeads heads;
  broker::stats::Collector stats{state};
  broker::usage::Ledger usage{*this};
  quota::Accounts quotas{*this};
  BlockSummaries summaries{*this};

  ClockNote clock;
  // What clocks on the wall show, for what people name by it.
  Time WallNow() const { return now.wall + clock.offset; }

  uint64_t epoch = 0;  // see epochs.h
  // By first block; see id_salts.h.
  absl::btree_map<uint64_t, uint64_t> id_salts;

  // No request id expires before this time, so that producers can retry after an outage of any length.
  Time request_grace_end = 0;
  bool Remembers(const records::RequestRecord& record) const {
    return record.until() > now.wall || request_grace_end > now.wall;
  }

  // Of the batch being built:
  CoreNow now;
  uint64_t sequence = 0;
  Effects effects;
  OpenHistory history{*this};
  absl::btree_map<uint32_t, std::vector<std::string>> forgotten;  // keys of kIndex to delete, by bucket
  struct NewRelations {
    QueueId queue;
    TaskId parent;
    std::vector<TaskId> tasks;
  };
  absl::btree_map<TaskId, NewRelations> relations;  // by owner; see erasure/relations.h

  // Tells the parts that know lanes by address that one is going away.
  std::function<void(Lane*)> drop_lane;
  // A task that was charged to its group, or counted by throttles, is not running any more.
  std::function<void(const Lease&)> settle;
  // A handler of this partition has cooled a meter until then; 0: an operator has resumed it.
  std::function<void(const MeterKey&, Time until)> tell_cooling = [](const MeterKey&, Time) {};
  size_t delivered_bytes = 0;  // since the core was made
  std::string sealed;          // PutUntil keeps its memory from call to call

  broker::schedule_runs::Tracker schedule_runs;

  // The earliest times that were put under Keys::Expiry and Keys::Retention; the janitor takes them over.
  Time expiry_added = kNever;
  Time retention_added = kNever;
  // A queue was deleted, and before that, perhaps, in an earlier life of the core: its finished tasks are still to be
  // forgotten.
  bool queue_deleted = true;
  bool key_index_built = false;  // see lookup/backfill.h
  // No slot of a later block has identifiers, so deliveries need not look for them.
  uint64_t last_block_with_identifiers = 0;
  bool has_producers = false;  // the store may have records of tenancy/producers.h

  template <class Record>
  void Put(Family family, const std::string& key, const Record& record) {
    commit.Put(family, key, SealRecord(key, record));
  }
  void PutBody(Family family, const std::string& key, std::string_view body) {
    commit.Put(family, key, SealValue(key, body));
  }
  // For what a task needs until `due`: see CommitBuilder::PutYoung. False: it goes to the store.
  bool PutUntil(Time due, Family family, const std::string& key, std::string_view body, bool is_new) {
    if (due == flows::kIndefinite) due = now.wall;  // most waits for children are short
    if (due - now.wall > YoungKeys::kYoungFor / 2 || state.young().memory_bytes() >= options.young_bytes ||
        kEnvelopeBytes + body.size() > YoungKeys::kValueBytesMax) {
      PutBody(family, key, body);
      return false;
    }
    sealed.assign(kEnvelopeBytes, '\0').append(body);
    SealValueInPlace(key, &sealed);
    commit.PutYoung(family, key, sealed, is_new, now.elapsed);
    return true;
  }
  // What is promised about this queue's tasks in this batch needs an fsync first, unless its durability is relaxed.
  void Promise(const QueueState& queue) {
    if (!queue.settings.relaxed) effects.needs_sync = true;
  }
  void ReplyTo(Ticket ticket, absl::Status status) { effects.replies.push_back({ticket, std::move(status), {}}); }
  template <class Value>
  void ReplyTo(Ticket ticket, Value value) {
    effects.replies.push_back({ticket, absl::OkStatus(), std::move(value)});
  }
  template <class Value>
  void ReplyTo(Ticket ticket, absl::StatusOr<Value> value) {
    if (!value.ok()) return ReplyTo(ticket, value.status());
    ReplyTo(ticket, *std::move(value));
  }
  void Fact(LogFact::Kind kind, LogMessage message) {
    effects.facts.push_back({kind, std::move(message.text), std::move(message.fields)});
  }
  // A record that cannot be read is reported and passed over; the rest goes on.
  void Unreadable(const absl::Status& status, std::string_view what) {
    Fact(LogFact::Kind::kRecordUnreadable, FormatLogMessage("{}: {}", what, ToStd(status.message())));
  }
  // The message for a stream in this batch; one a stream.
  SessionMessage& MessageFor(Ticket stream) {
    for (auto it = effects.session_messages.rbegin(); it != effects.session_messages.rend(); ++it) {
      if (it->stream == stream) return *it;
    }
    effects.session_messages.emplace_back();
    effects.session_messages.back().stream = stream;
    return effects.session_messages.back();
  }
};

// A queue's settings and flags as they are stored, with what a later version may have written beside them.
records::QueueRecord MakeQueueRecord(const QueueState& queue);
// Stores them.
void PutQueueRecord(CoreContext& context, const QueueState& queue);
// Makes QueueState::weights of its settings.
void SetWeights(QueueState* queue);
// The reverse of PutQueueRecord.
void ReadQueueRecord(const records::QueueRecord& record, QueueState* queue);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_CORE_CONTEXT_H_
