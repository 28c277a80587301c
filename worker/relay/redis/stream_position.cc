#include "worker/relay/redis/stream_position.h"

#include <algorithm>
#include <limits>
#include <sstream>

#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "common/clock.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::redis {
namespace {

constexpr uint64_t kIdPartMax = std::numeric_limits<uint64_t>::max();

// Returns {entries added, length, first id, last id, id, checksum}, or {} if the key does not exist. The last two
// describe the newest entry up to ARGV[1], if there is one.
constexpr char kLocateScript[] = R"lua(
if redis.call('EXISTS', KEYS[1]) == 0 then return {} end
local info, flat = {}, redis.call('XINFO', 'STREAM', KEYS[1])
for i = 1, #flat, 2 do info[flat[i]] = flat[i + 1] end
if not info['entries-added'] then return redis.error_reply('ERR stream sources require Redis 7 or later') end
local entry = redis.call('XREVRANGE', KEYS[1], ARGV[1], '-', 'COUNT', 1)[1]
return {info['entries-added'], info['length'], info['first-entry'] and info['first-entry'][1] or '0-0',
        info['last-generated-id'], entry and entry[1], entry and redis.sha1hex(table.concat(entry[2]))}
)lua";

// Counts some of the entries in a range, without blocking Redis for long. Returns {count, last id counted}.
constexpr char kCountScript[] = R"lua(
local after, last, count, budget = ARGV[1], ARGV[2], 0, 4000000
repeat
  local chunk = redis.call('XRANGE', KEYS[1], '(' .. after, last, 'COUNT', 16)
  for _, entry in ipairs(chunk) do
    after, count = entry[1], count + 1
    for _, text in ipairs(entry[2]) do budget = budget - 128 - #text end
  end
until #chunk == 0 or budget <= 0
return {count, after}
)lua";

EntryId PreviousId(const EntryId& id) {
  if (id.second > 0) return {id.first, id.second - 1};
  return id.first > 0 ? EntryId(id.first - 1, kIdPartMax) : id;
}

// Returns the highest id that the seek skips.
absl::StatusOr<EntryId> LastSkippedId(const SeekTarget& target) {
  switch (target.kind) {
    case SeekTarget::Kind::kEarliest:
      return EntryId(0, 0);
    case SeekTarget::Kind::kLatest:
      return EntryId(kIdPartMax, kIdPartMax);
    case SeekTarget::Kind::kTime:
      if (target.time > WallNow() + absl::Seconds(5)) return absl::InvalidArgumentError("the time is in the future");
      return PreviousId({std::max<int64_t>(absl::ToUnixMillis(target.time), 0), 0});
    case SeekTarget::Kind::kGroup:
      return absl::InvalidArgumentError(
          "--group applies only to Kafka; let the group finish its pending entries, then use --position '(ID' with its "
          "last-delivered-id from XINFO GROUPS");
    case SeekTarget::Kind::kPosition:
      break;
  }
  absl::string_view text = target.text;
  const bool exclusive = absl::ConsumePrefix(&text, "(");
  const size_t dash = text.find('-');
  EntryId id;
  if (!absl::SimpleAtoi(text.substr(0, dash), &id.first) ||
      (dash != absl::string_view::npos && !absl::SimpleAtoi(text.substr(dash + 1), &id.second))) {
    return absl::InvalidArgumentError(
        "invalid position; expected an entry id such as 1700000000000-0, or '(ID' to start after that entry");
  }
  return exclusive ? id : PreviousId(id);
}

absl::StatusOr<int64_t> CountEntries(const SourceContext& context, Connection& connection, const std::string& stream,
                                     std::string after, const std::string& last) {
  int64_t count = 0;
  while (after != last) {
    if (context.stopping()) return absl::CancelledError("the relay is stopping");
    ASSIGN_OR_RETURN(const Reply page, connection.Call({"EVAL", kCountScript, "1", stream, after, last}));
    if (page[0].number == 0) break;
    count += page[0].number;
    after = page[1].text;
  }
  return count;
}

}  // namespace

EntryId ParseEntryId(const std::string& id) {
  EntryId parts;
  char dash = 0;
  std::istringstream(id) >> parts.first >> dash >> parts.second;
  return parts;
}

bool IsTimestamp(const EntryId& id) {
  constexpr uint64_t kYear2001 = 1'000'000'000'000;
  return id.first >= kYear2001 && std::cmp_less(id.first, absl::ToUnixMillis(WallNow() + absl::Hours(1)));
}

absl::StatusOr<StreamPosition> Locate(SourceContext& context, Connection& connection, const std::string& stream,
                                      const SeekTarget& target) {
  ASSIGN_OR_RETURN(const EntryId skipped, LastSkippedId(target));
  ASSIGN_OR_RETURN(const Reply reply, connection.Call({"EVAL", kLocateScript, "1", stream,
                                                       fmt::format("{}-{}", skipped.first, skipped.second)}));
  const int64_t added = reply[0].number;
  const int64_t length = reply[1].number;
  const std::string last_id = reply.items.empty() ? "0-0" : reply[3].text;
  const EntryId last = ParseEntryId(last_id);
  if (target.kind == SeekTarget::Kind::kPosition && skipped > last) {
    return absl::InvalidArgumentError(
        fmt::format("the position is beyond the end of stream {}, which is {}", stream, last_id));
  }
  if (target.kind == SeekTarget::Kind::kTime && added > 0 && !IsTimestamp(last)) {
    return absl::InvalidArgumentError("the stream's entry ids are not timestamps; use --position");
  }
  if (const std::string& anchor = reply[4].text; !anchor.empty()) {
    ASSIGN_OR_RETURN(const int64_t unread, CountEntries(context, connection, stream, anchor, last_id));
    return StreamPosition{.id = anchor, .count = added - unread, .checksum = reply[5].text};
  }
  if (skipped >= last) return StreamPosition{.id = last_id, .count = added};
  if (added > length && skipped != EntryId(0, 0) && skipped != PreviousId(ParseEntryId(reply[2].text))) {
    context.ReportGap(
        fmt::format("stream {} was trimmed beyond the target of the seek, so entries may be missing", stream));
  }
  return StreamPosition{.count = added - length};
}

}  // namespace penstock::relay::redis
