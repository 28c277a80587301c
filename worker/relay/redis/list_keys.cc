#include "worker/relay/redis/list_keys.h"

#include <vector>

#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::redis {
namespace {

// Returns 1 if the batch has been imported. The marker keeps a slower relay from importing it again.
constexpr char kImportScript[] = R"lua(
local inflight, batch, marker, id = KEYS[1], KEYS[2], KEYS[3], ARGV[1]
if redis.call('GET', marker) == id then return 1 end
if redis.call('EXISTS', inflight) == 1 then return 0 end
redis.call('DEL', batch)
for i = 2, #ARGV do redis.call('RPUSH', inflight, ARGV[i]) end
redis.call('HSET', batch, 'id', id)
redis.call('SET', marker, id)
return 1
)lua";

ListKeys KeysWithPrefix(const std::string& prefix, const std::string& source) {
  return {.inflight = prefix + ":inflight:" + source,
          .batch = prefix + ":batch:" + source,
          .owner = prefix + ":penstock-owner",
          .rejects = prefix + ":rejects",
          .fallback_rejects = prefix + ":rejects:" + source};
}

absl::Status ProbeKeys(Connection& connection, const std::string& list, const ListKeys& keys) {
  return connection.Call({"EVAL", "return 0", "3", list, keys.inflight, keys.batch}).status();
}

absl::Status MoveBatch(Connection& connection, const ListKeys& from, const ListKeys& to) {
  // The id is read first and deleted last, so items are never seen without it.
  const absl::StatusOr<Reply> id = connection.Call({"HGET", from.batch, "id"});
  const absl::StatusOr<Reply> items = connection.Call({"LRANGE", from.inflight, "0", "-1"});
  if (IsErrorReply(items.status(), "MOVED") || IsErrorReply(items.status(), "NOPERM")) {
    return id.ok() && !id->text.empty() ? items.status() : absl::OkStatus();
  }
  RETURN_IF_ERROR(items.status());
  if (items->items.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(id.status());

  std::vector<std::string> command = {"EVAL",
                                      kImportScript,
                                      "3",
                                      to.inflight,
                                      to.batch,
                                      to.batch + ":imported",
                                      id->text.empty() ? "imported" : id->text};
  for (const Reply& item : items->items) command.push_back(item.text);
  ASSIGN_OR_RETURN(const Reply imported, connection.Call(command));
  if (imported.number == 0) return absl::OkStatus();  // the next session tries again
  RETURN_IF_ERROR(connection.Call({"DEL", from.inflight}).status());
  return connection.Call({"DEL", from.batch}).status();
}

}  // namespace

absl::StatusOr<ListKeys> PrepareListKeys(Connection& connection, const std::string& list, const std::string& source) {
  ListKeys plain = KeysWithPrefix(list, source);
  const absl::Status plain_status = ProbeKeys(connection, list, plain);
  if (plain_status.ok()) return plain;
  // Redis checks permissions before slots.
  if (!IsErrorReply(plain_status, "CROSSSLOT") && !IsErrorReply(plain_status, "NOPERM")) return plain_status;

  ListKeys tagged = KeysWithPrefix("{" + list + "}", source);
  const absl::Status tagged_status = ProbeKeys(connection, list, tagged);
  if (IsErrorReply(tagged_status, "CROSSSLOT") && IsErrorReply(plain_status, "CROSSSLOT")) {
    return absl::FailedPreconditionError("in a Redis Cluster, redis.list may contain '}' only as part of a hash tag");
  }
  if (!tagged_status.ok() && IsErrorReply(plain_status, "NOPERM")) return plain_status;
  RETURN_IF_ERROR(Annotate(tagged_status, "cannot use the key " + tagged.inflight));
  RETURN_IF_ERROR(Annotate(MoveBatch(connection, plain, tagged),
                           fmt::format("cannot move the items of {} to {}", plain.inflight, tagged.inflight)));
  return tagged;
}

}  // namespace penstock::relay::redis
