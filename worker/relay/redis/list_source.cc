#include "worker/relay/redis/list_source.h"

#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/messages/cursor.h"
#include "worker/relay/messages/forwarder.h"
#include "worker/relay/redis/connection.h"
#include "worker/relay/redis/list_keys.h"
#include "worker/relay/redis/session.h"

namespace penstock::relay::redis {
namespace {

// The optional hash `state` names the list's owner, and counts the items of all batches up to the one it names.
// Returns one of:
//   {'contested', the owner's description}
//   {'mismatch', the total that the cursor should have}
//   {'ok', batch id, index of the first item, items in earlier batches, length of the list, {{size, body}...}}
constexpr char kTakeScript[] = R"lua(
local list, inflight, batch, state = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local cursor_id, done, new_id, side = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4]
local size_max, budget = tonumber(ARGV[5]), tonumber(ARGV[6])
local total, owner, description = tonumber(ARGV[7]), ARGV[8], ARGV[9]

local function store(...)
  redis.call('HDEL', state, '') -- permits the write at maxmemory
  redis.call('HSET', state, ...)
end

-- Counts the batch if it is new, and returns the number of items before it.
local function count_batch(id)
  if not state then return 0 end
  local taken, size = tonumber(redis.call('HGET', state, 'taken') or 0), redis.call('LLEN', inflight)
  if not id then return taken end
  if redis.call('HGET', state, 'batch') == id then return taken - size end
  store('batch', id, 'taken', taken + size)
  return taken
end

local id = redis.call('HGET', batch, 'id')
if id ~= cursor_id then done = 0 end
if state then
  local current = redis.call('HGET', state, 'owner')
  if not current then
    store('owner', owner, 'description', description)
  elseif current ~= owner then
    return {'contested', redis.call('HGET', state, 'description')}
  end
  local expected = count_batch(id) + done
  if total and total ~= expected then return {'mismatch', expected} end
end
if done >= redis.call('LLEN', inflight) then
  local count = math.min(redis.call('LLEN', list), 1000)
  -- At maxmemory, Redis lets a script write only if its first write is a deletion.
  if id or count > 0 then redis.call('DEL', inflight, batch) end
  if count == 0 then return {'ok', '', 0, 0, 0, {}} end
  id, done = false, 0
  while count > 0 and budget > 0 do
    budget = budget - #redis.call('LMOVE', list, inflight, side, 'RIGHT')
    count = count - 1
  end
end
if not id then
  id = new_id
  redis.call('HSET', batch, 'id', id)
end

local items = {}
for i, body in ipairs(redis.call('LRANGE', inflight, done, -1)) do
  items[i] = {#body, #body <= size_max and body or ''}
end
return {'ok', id, done, count_batch(id), redis.call('LLEN', list), items}
)lua";

constexpr char kSetAsideScript[] = R"lua(
local rejects, inflight, batch = KEYS[1], KEYS[2], KEYS[3]
local id, index = ARGV[1], ARGV[2]
if redis.call('HGET', batch, 'id') == id and redis.call('HEXISTS', batch, index) == 0 then
  redis.call('HDEL', batch, index) -- permits the writes at maxmemory
  redis.call('RPUSH', rejects, redis.call('LINDEX', inflight, index))
  redis.call('HSET', batch, index, 'rejected')
end
)lua";

struct ListPosition {
  std::string batch = "-";
  uint64_t done = 0;
  std::optional<int64_t> total = 0;  // of all batches; absent if the relay that stored it did not count them
};

class ListSource {
 public:
  ListSource(const SourceOptions& options, SourceContext& context, Connection& connection, ListKeys keys)
      : options_(options),
        context_(context),
        connection_(connection),
        keys_(std::move(keys)),
        cursor_(context, options.mapping.queue,
                fmt::format("Redis list {} in database {}", options.list, connection.database())),
        forwarder_(context, options.mapping) {}

  absl::StatusOr<Progress> RelayBatch(const ServerRole& role) {
    // The cursor is read first, so that a batch that another relay has touched since then cannot be committed.
    ASSIGN_OR_RETURN(const ListPosition position, LoadPosition());
    if (role.replica) return BlindError("the Redis server is a replica; a list source needs the primary's URL");
    ASSIGN_OR_RETURN(const Reply reply, Take(position));
    if (reply[0].text == "contested") {
      return ContestedError(
          fmt::format("Redis list {} belongs to another installation or source ({}); to take over, stop its relays and "
                      "delete the Redis key {}",
                      options_.list, reply[1].text, keys_.owner));
    }
    if (!std::exchange(predecessors_checked_, true)) RETURN_IF_ERROR(ReportStrandedItems());
    if (reply[0].text == "mismatch") {
      RETURN_IF_ERROR(ReportRollback(position, reply[1].number));
      return Progress::kBusy;
    }
    context_.SetWarning(owner_warning_.empty() ? role.warning : owner_warning_);
    return Forward(reply);
  }

 private:
  absl::Status ReportStrandedItems() {
    ASSIGN_OR_RETURN(const std::vector<SourceCursor> predecessors, cursor_.FindPredecessors());
    for (const SourceCursor& old : predecessors) {
      if (old.name == context_.name()) continue;
      const std::string key = keys_.inflight.substr(0, keys_.inflight.size() - context_.name().size()) + old.name;
      ASSIGN_OR_RETURN(const Reply length, connection_.Call({"LLEN", key}));
      if (length.number == 0) continue;
      context_.ReportGap(
          fmt::format("source {} left {} items in the Redis list {}, and last enqueued {}; move the others back to {}",
                      old.name, length.number, key, old.description, options_.list));
    }
    return absl::OkStatus();
  }

  absl::StatusOr<Progress> Forward(const Reply& reply) {
    const std::string& id = reply[1].text;
    const size_t first = reply[2].number;
    std::vector<messages::Message> batch;
    for (const Reply& item : reply[5].items) {
      batch.push_back({.origin = fmt::format("redis:{}/{}-{}", options_.list, id, first + batch.size()),
                       .body = item[1].text,
                       .size = static_cast<uint64_t>(item[0].number),
                       .key = options_.list});
    }
    size_t remaining = batch.size();
    context_.SetLag(reply[4].number + remaining, std::nullopt);

    messages::Forwarder::Callbacks callbacks;
    callbacks.commit = [&](size_t /*begin*/, size_t end, std::vector<NewTask> tasks) -> absl::Status {
      ListPosition next{.batch = id, .done = first + end, .total = std::nullopt};
      if (counting_) next.total = reply[3].number + static_cast<int64_t>(next.done);
      RETURN_IF_ERROR(Store(next, std::move(tasks)));
      remaining = batch.size() - end;
      return absl::OkStatus();
    };
    callbacks.keep_alive = [&]() -> absl::Status {
      ASSIGN_OR_RETURN(const Reply length, connection_.Call({"LLEN", options_.list}));
      context_.SetLag(length.number + remaining, std::nullopt);
      return absl::OkStatus();
    };
    callbacks.set_aside = [&](size_t index) { return SetAside(id, first + index); };
    RETURN_IF_ERROR(forwarder_.Forward(batch, callbacks));
    return batch.empty() ? Progress::kIdle : Progress::kBusy;
  }

  absl::StatusOr<ListPosition> LoadPosition() {
    RETURN_IF_ERROR(cursor_.Load());
    RETURN_IF_ERROR(cursor_.RejectSeek("a Redis list cannot seek, because relayed items are removed from it"));
    ListPosition position;
    if (cursor_.position().empty()) {
      // A reset must not repeat the items in flight.
      std::istringstream previous(cursor_.position_before_reset());
      return previous >> position.batch >> position.done ? position : ListPosition();
    }
    std::istringstream stored(cursor_.position());
    if (!(stored >> position.batch >> position.done)) return cursor_.Unusable("the cursor is malformed");
    position.total.reset();
    if (int64_t total = 0; stored >> total) position.total = total;
    return position;
  }

  absl::Status Store(const ListPosition& position, std::vector<NewTask> tasks) {
    std::string value = fmt::format("{} {}", position.batch, position.done);
    if (position.total) value += fmt::format(" {}", *position.total);
    return cursor_.Advance(std::move(value), fmt::format("{} items of batch {}", position.done, position.batch),
                           std::move(tasks));
  }

  absl::StatusOr<Reply> Take(const ListPosition& position) {
    ASSIGN_OR_RETURN(const std::string owner, context_.Owner());
    counting_ = !owner.empty() && owner_warning_.empty();
    std::vector<std::string> command = {"EVAL",        kTakeScript,    counting_ ? "4" : "3",
                                        options_.list, keys_.inflight, keys_.batch};
    if (counting_) command.push_back(keys_.owner);
    command.insert(command.end(),
                   {position.batch, std::to_string(position.done), RandomHexId(), options_.pop,
                    std::to_string(options_.mapping.max_message_size), std::to_string(messages::kBatchBytes),
                    position.total ? std::to_string(*position.total) : "", owner,
                    fmt::format("source {} of queue {}, claimed by {}", context_.name(), options_.mapping.queue,
                                SourceContext::Instance())});
    absl::StatusOr<Reply> reply = connection_.Call(command);
    if (!counting_ || !IsErrorReply(reply.status(), "NOPERM")) return reply;
    owner_warning_ = "cannot detect competing readers or rollbacks; grant access to the Redis key " + keys_.owner;
    return Take(position);
  }

  // Reports that the broker or Redis has lost writes, and adopts Redis's total.
  absl::Status ReportRollback(ListPosition position, int64_t expected) {
    const std::string compared = cursor_.position();
    RETURN_IF_ERROR(LoadPosition().status());
    if (cursor_.position() != compared) return absl::AbortedError("another relay has advanced the cursor");
    ASSIGN_OR_RETURN(const SourceCursor stored, context_.ReadCursor(options_.mapping.queue));
    const bool was_reset = compared.empty() && stored.version != 0;
    const int64_t missing = expected - position.total.value_or(0);
    if (missing < 0) {
      context_.ReportGap(fmt::format(
          "Redis has lost writes to list {}: up to {} items may be enqueued again, and newer items may be missing",
          options_.list, -missing));
    } else if (!was_reset) {
      context_.ReportGap(
          fmt::format("the broker has no record of {} items that were removed from Redis list {}; if it was restored, "
                      "their tasks are lost, so push them again",
                      missing, options_.list));
    }
    position.total = expected;
    return Store(position, {});
  }

  absl::Status SetAside(const std::string& batch, size_t index) {
    const auto copy_to = [&](const std::string& key) {
      return connection_
          .Call({"EVAL", kSetAsideScript, "3", key, keys_.inflight, keys_.batch, batch, std::to_string(index)})
          .status();
    };
    absl::Status status = copy_to(keys_.rejects);
    if (status.ok() || !connection_.is_open()) return status;
    RETURN_IF_ERROR(Annotate(copy_to(keys_.fallback_rejects), "cannot move a rejected item to " + keys_.rejects));
    LogFor("relay").warn("cannot write {}, so a rejected item was moved to {} source={}", keys_.rejects,
                         keys_.fallback_rejects, context_.name());
    return absl::OkStatus();
  }

  const SourceOptions& options_;
  SourceContext& context_;
  Connection& connection_;
  const ListKeys keys_;
  messages::Cursor cursor_;
  messages::Forwarder forwarder_;
  bool counting_ = false;  // the last Take used the owner key
  std::string owner_warning_;
  bool predecessors_checked_ = false;
};

}  // namespace

absl::Status RelayList(const SourceOptions& options, SourceContext& context) {
  Connection connection;
  RETURN_IF_ERROR(connection.Open(options.server));
  ASSIGN_OR_RETURN(ListKeys keys, PrepareListKeys(connection, options.list, context.name()));
  ListSource source(options, context, connection, std::move(keys));
  return RunSession(context, connection, [&](const ServerRole& role) { return source.RelayBatch(role); });
}

}  // namespace penstock::relay::redis
