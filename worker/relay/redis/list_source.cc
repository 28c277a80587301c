#include "worker/relay/redis/list_source.h"

#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "common/random.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/messages/cursor.h"
#include "worker/relay/messages/forwarder.h"
#include "worker/relay/redis/connection.h"

namespace penstock::relay::redis {
namespace {

// Returns {batch id, index of the first item, length of the list, {{size, body}...}}.
constexpr char kTakeScript[] = R"lua(
local list, inflight, batch = KEYS[1], KEYS[2], KEYS[3]
local cursor_id, done, new_id, side = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4]
local size_max, budget = tonumber(ARGV[5]), tonumber(ARGV[6])

local id = redis.call('HGET', batch, 'id')
if id ~= cursor_id then done = 0 end
if done >= redis.call('LLEN', inflight) then
  local count = math.min(redis.call('LLEN', list), 1000)
  -- At maxmemory, Redis lets a script write only if its first write is a deletion.
  if id or count > 0 then redis.call('DEL', inflight, batch) end
  if count == 0 then return {'', 0, 0, {}} end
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
return {id, done, redis.call('LLEN', list), items}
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

class ListSource {
 public:
  ListSource(const SourceOptions& options, SourceContext& context, Connection& connection)
      : options_(options),
        context_(context),
        connection_(connection),
        cursor_(context, options.mapping.queue,
                fmt::format("Redis list {} in database {}", options.list, connection.database())),
        forwarder_(context, options.mapping) {}

  absl::Status RelayBatch() {
    // The cursor is read first, so that a batch that another relay has touched since then cannot be committed.
    RETURN_IF_ERROR(cursor_.Load());
    ASSIGN_OR_RETURN(const Reply reply, Take());
    const std::string& id = reply[0].text;
    const size_t first = reply[1].number;
    std::vector<messages::Message> batch;
    for (const Reply& item : reply[3].items) {
      batch.push_back({.origin = fmt::format("redis:{}/{}-{}", options_.list, id, first + batch.size()),
                       .body = item[1].text,
                       .size = static_cast<uint64_t>(item[0].number),
                       .key = options_.list});
    }
    size_t remaining = batch.size();
    context_.SetLag(reply[2].number + remaining, std::nullopt);

    messages::Forwarder::Callbacks callbacks;
    callbacks.commit = [&](size_t /*begin*/, size_t end, std::vector<NewTask> tasks) -> absl::Status {
      RETURN_IF_ERROR(cursor_.Advance(fmt::format("{} {}", id, first + end),
                                      fmt::format("{} items of batch {}", first + end, id), std::move(tasks)));
      remaining = batch.size() - end;
      return absl::OkStatus();
    };
    callbacks.keep_alive = [&]() -> absl::Status {
      ASSIGN_OR_RETURN(const Reply length, connection_.Call({"LLEN", options_.list}));
      context_.SetLag(length.number + remaining, std::nullopt);
      return absl::OkStatus();
    };
    callbacks.set_aside = [&](size_t index) {
      return connection_
          .Call({"EVAL", kSetAsideScript, "3", options_.list + ":rejects", Key("inflight"), Key("batch"), id,
                 std::to_string(first + index)})
          .status();
    };
    RETURN_IF_ERROR(forwarder_.Forward(batch, callbacks));
    if (batch.empty()) context_.Sleep(kIdlePoll);
    return absl::OkStatus();
  }

 private:
  std::string Key(std::string_view role) const { return fmt::format("{}:{}:{}", options_.list, role, context_.name()); }

  absl::StatusOr<Reply> Take() {
    std::string id;
    uint64_t done = 0;
    std::istringstream stored(cursor_.position());
    if (!cursor_.position().empty() && !(stored >> id >> done)) return cursor_.Unusable("the cursor is malformed");
    return connection_.Call({"EVAL", kTakeScript, "3", options_.list, Key("inflight"), Key("batch"), id,
                             std::to_string(done), RandomHexId(), options_.pop,
                             std::to_string(options_.mapping.max_message_size), std::to_string(messages::kBatchBytes)});
  }

  const SourceOptions& options_;
  SourceContext& context_;
  Connection& connection_;
  messages::Cursor cursor_;
  messages::Forwarder forwarder_;
};

}  // namespace

absl::Status RelayList(const SourceOptions& options, SourceContext& context) {
  Connection connection;
  RETURN_IF_ERROR(connection.Open(options.server));
  ListSource source(options, context, connection);
  while (!context.stopping()) {
    const absl::Status status = source.RelayBatch();
    if (!absl::IsAborted(status)) RETURN_IF_ERROR(status);
  }
  return absl::OkStatus();
}

}  // namespace penstock::relay::redis
