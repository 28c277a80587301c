#include "worker/relay/redis/stream_source.h"

#include <algorithm>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "common/clock.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/relay/messages/cursor.h"
#include "worker/relay/messages/forwarder.h"
#include "worker/relay/redis/connection.h"
#include "worker/relay/redis/session.h"
#include "worker/relay/redis/stream_position.h"

namespace penstock::relay::redis {
namespace {

// Unlike XREAD, a script can limit the response in bytes and read the stream's counters at the same moment.
// Returns {entries added, length, first id, last id, at end, checksum of the entry `after`, entries}, or {} if the key
// does not exist. An entry is {id, size, checksum, fields}, without fields if it is too large.
constexpr char kReadScript[] = R"lua(
local stream, after, size_max, budget = KEYS[1], ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
if redis.call('EXISTS', stream) == 0 then return {} end
local info, flat = {}, redis.call('XINFO', 'STREAM', stream)
for i = 1, #flat, 2 do info[flat[i]] = flat[i + 1] end
if not info['entries-added'] then return redis.error_reply('ERR stream sources require Redis 7 or later') end

local function describe(entry)
  local fields, bytes = entry[2], table.concat(entry[2])
  return {entry[1], #bytes, redis.sha1hex(bytes), #bytes <= size_max and #fields <= 20000 and fields or {}}
end

local anchor = redis.call('XRANGE', stream, after, after)[1]
local entries, at_end = {}, false
while budget > 0 and not at_end do
  local chunk = redis.call('XRANGE', stream, '(' .. after, '+', 'COUNT', 16)
  at_end = #chunk == 0
  for _, entry in ipairs(chunk) do
    if budget <= 0 then break end
    entries[#entries + 1] = describe(entry)
    budget = budget - 512 - entries[#entries][2] - 64 * #entry[2]
    after = entry[1]
  end
end
return {info['entries-added'], info['length'], info['first-entry'] and info['first-entry'][1] or '0-0',
        info['last-generated-id'], at_end and 1 or 0, anchor and describe(anchor)[3] or '', entries}
)lua";

struct StreamPage {
  bool exists = false;
  int64_t added = 0;
  int64_t length = 0;
  std::string first_id;
  std::string last_id;
  bool at_end = false;
  std::string anchor_checksum;
  std::vector<Reply> entries;
};

void TakePayloadField(const Reply& fields, const std::string& payload_field, messages::Message* message) {
  bool found = false;
  for (size_t i = 0; i < fields.items.size(); i += 2) {
    if (!found && fields[i].text == payload_field) {
      message->body = fields[i + 1].text;
      found = true;
    } else {
      message->headers.emplace_back(fields[i].text, fields[i + 1].text);
    }
  }
  if (!found) message->problem = "the entry has no field " + payload_field;
}

void TakeFieldsAsJson(const Reply& fields, const messages::Mapping& mapping, messages::Message* message) {
  std::vector<std::string> members;
  for (size_t i = 0; i < fields.items.size(); i += 2) {
    const std::string& name = fields[i].text;
    const std::string& value = fields[i + 1].text;
    if (!IsUtf8(name) || !IsUtf8(value)) {
      message->problem = "the entry is not UTF-8 and cannot become JSON; set redis.payload_field";
      return;
    }
    members.push_back(api_json::Quote(name) + ":" + api_json::Quote(value));
    const auto is = [&](const std::string& header) { return !header.empty() && absl::EqualsIgnoreCase(name, header); };
    if (is(mapping.type_header) || is(mapping.group_header) || is(mapping.key_header)) {
      message->headers.emplace_back(name, value);
    }
  }
  message->body = "{" + absl::StrJoin(members, ",") + "}";
}

class StreamSource {
 public:
  StreamSource(const SourceOptions& options, SourceContext& context, Connection& connection)
      : options_(options),
        context_(context),
        connection_(connection),
        cursor_(context, options.mapping.queue,
                fmt::format("Redis stream {} in database {}", options.stream, connection.database())),
        forwarder_(context, options.mapping) {}

  absl::StatusOr<Progress> RelayBatch(const ServerRole& role) {
    RETURN_IF_ERROR(LoadPosition());
    ASSIGN_OR_RETURN(const StreamPage page, Read(messages::kBatchBytes));
    if (page.exists) RETURN_IF_ERROR(CheckContinuity(page));
    context_.SetWarning(
        page.exists ? role.warning
                    : fmt::format("waiting for the stream to be created: Redis has no key {}", options_.stream));
    ReportLag(page);

    std::vector<messages::Message> batch;
    for (const Reply& entry : page.entries) batch.push_back(ToMessage(entry));
    messages::Forwarder::Callbacks callbacks;
    callbacks.commit = [&](size_t begin, size_t end, std::vector<NewTask> tasks) {
      const Reply& last = page.entries[end - 1];
      return Store({last[0].text, position_.count + static_cast<int64_t>(end - begin), last[2].text}, std::move(tasks));
    };
    callbacks.keep_alive = [this]() -> absl::Status {
      if (ElapsedNow() - lag_time_ < absl::Seconds(1)) return absl::OkStatus();
      ASSIGN_OR_RETURN(const StreamPage next, Read(/*budget=*/1));
      ReportLag(next);
      return absl::OkStatus();
    };
    RETURN_IF_ERROR(forwarder_.Forward(batch, callbacks));
    return batch.empty() ? Progress::kIdle : Progress::kBusy;
  }

 private:
  absl::Status LoadPosition() {
    RETURN_IF_ERROR(cursor_.Load());
    if (const std::optional<SeekTarget>& target = cursor_.seek()) {
      absl::Status status = MoveTo(*target);
      if (!absl::IsInvalidArgument(status)) return status;
      RETURN_IF_ERROR(cursor_.RejectSeek(ToStd(status.message())));
    }
    if (cursor_.position().empty()) {
      RETURN_IF_ERROR(cursor_.CheckNotRenamed());
      return MoveTo({.kind = options_.start == "latest" ? SeekTarget::Kind::kLatest : SeekTarget::Kind::kEarliest});
    }
    position_ = StreamPosition();
    std::istringstream stored(cursor_.position());
    if (!(stored >> position_.id >> position_.count >> position_.checksum))
      return cursor_.Unusable("the cursor is malformed");
    stored >> position_.diverged_at;
    return absl::OkStatus();
  }

  absl::Status MoveTo(const SeekTarget& target) {
    ASSIGN_OR_RETURN(StreamPosition next, Locate(context_, connection_, options_.stream, target));
    return Store(std::move(next), {});
  }

  absl::Status Store(StreamPosition next, std::vector<NewTask> tasks) {
    std::string value = fmt::format("{} {} {}", next.id, next.count, next.checksum);
    if (!next.diverged_at.empty()) value += " " + next.diverged_at;
    RETURN_IF_ERROR(cursor_.Advance(std::move(value), "entry " + next.id, std::move(tasks)));
    position_ = std::move(next);
    return absl::OkStatus();
  }

  absl::StatusOr<StreamPage> Read(size_t budget) {
    ASSIGN_OR_RETURN(Reply reply,
                     connection_.Call({"EVAL", kReadScript, "1", options_.stream, position_.id,
                                       std::to_string(options_.mapping.max_message_size), std::to_string(budget)}));
    if (reply.items.empty()) return StreamPage();
    return StreamPage{.exists = true,
                      .added = reply[0].number,
                      .length = reply[1].number,
                      .first_id = reply[2].text,
                      .last_id = reply[3].text,
                      .at_end = reply[4].number != 0,
                      .anchor_checksum = reply[5].text,
                      .entries = std::move(reply.items.back().items)};
  }

  absl::Status CheckContinuity(const StreamPage& page) {
    const auto id = ParseEntryId(position_.id);
    const bool replaced =
        position_.checksum != "-" && !page.anchor_checksum.empty() && page.anchor_checksum != position_.checksum;
    const bool behind = ParseEntryId(page.last_id) < id;
    if (behind) {
      ASSIGN_OR_RETURN(const ServerRole role, CheckRole(connection_));
      if (role.replica) return BlindError("the Redis server is a replica that is behind the cursor");
    }
    const bool reuses_ids = behind && page.length > 0 && (!IsTimestamp(id) || page.added > position_.count);
    if (replaced || reuses_ids || !position_.diverged_at.empty()) return StopUntilSeek(page);
    // The number of unread entries is known only at either end of the stream.
    if (!page.at_end && ParseEntryId(page.first_id) <= id) return absl::OkStatus();
    const int64_t count = page.added - (page.at_end ? static_cast<int64_t>(page.entries.size()) : page.length);
    const int64_t missing = count - position_.count;
    if (missing == 0) return absl::OkStatus();
    if (missing > 0) {
      // A relay with an outdated position would count entries that another relay has read.
      RETURN_IF_ERROR(Store(position_, {}));
      context_.ReportGap(
          fmt::format("{} entries of stream {} were deleted before they were relayed; continuing after {}", missing,
                      options_.stream, position_.id));
    } else {
      context_.ReportGap(
          fmt::format("stream {} was recreated or restored, so entries may be missing; continuing after {}",
                      options_.stream, position_.id));
    }
    return Store({position_.id, count, position_.checksum}, {});
  }

  // Only an operator can tell which of the entries before the cursor are new.
  absl::Status StopUntilSeek(const StreamPage& page) {
    const std::string problem = fmt::format(
        "stream {} was recreated or restored, and no longer matches the cursor at {}", options_.stream, position_.id);
    if (position_.diverged_at.empty()) {
      context_.ReportGap(problem);
      RETURN_IF_ERROR(Store({position_.id, position_.count, position_.checksum, page.last_id}, {}));
    }
    const std::string seek = fmt::format("penstock source seek {} --queue {}", context_.name(), options_.mapping.queue);
    const EntryId end = ParseEntryId(position_.diverged_at);
    if (end < ParseEntryId(position_.id)) {
      return BlindError(
          fmt::format("{}; if the entries up to {} have been relayed, run `{} --position {}-{}`; if all entries are "
                      "new, use --earliest",
                      problem, position_.diverged_at, seek, end.first, end.second + 1));
    }
    return BlindError(fmt::format(
        "{}; if all entries are new, run `{} --earliest`; otherwise, use --position with the first new entry", problem,
        seek));
  }

  void ReportLag(const StreamPage& page) {
    lag_time_ = ElapsedNow();
    if (page.entries.empty()) return context_.SetLag(0, absl::ZeroDuration());
    const absl::Time oldest = absl::FromUnixMillis(static_cast<int64_t>(ParseEntryId(page.entries[0][0].text).first));
    context_.SetLag(std::max<int64_t>(page.added - position_.count, 1),
                    std::max(WallNow() - oldest, absl::ZeroDuration()));
  }

  messages::Message ToMessage(const Reply& entry) const {
    messages::Message message{.origin = fmt::format("redis:{}/{}", options_.stream, entry[0].text),
                              .size = static_cast<uint64_t>(entry[1].number),
                              .key = options_.stream};
    const Reply& fields = entry[3];
    if (fields.items.empty()) {
      message.problem = "the entry is too large or has more than 10,000 fields";
    } else if (options_.payload_field.empty()) {
      TakeFieldsAsJson(fields, options_.mapping, &message);
    } else {
      TakePayloadField(fields, options_.payload_field, &message);
    }
    return message;
  }

  const SourceOptions& options_;
  SourceContext& context_;
  Connection& connection_;
  messages::Cursor cursor_;
  messages::Forwarder forwarder_;
  StreamPosition position_;
  absl::Duration lag_time_;
};

}  // namespace

absl::Status RelayStream(const SourceOptions& options, SourceContext& context) {
  Connection connection;
  RETURN_IF_ERROR(connection.Open(options.server));
  StreamSource source(options, context, connection);
  return RunSession(context, connection, [&](const ServerRole& role) { return source.RelayBatch(role); });
}

}  // namespace penstock::relay::redis
