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
#include "common/logging.h"
#include "common/status.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/relay/messages/cursor.h"
#include "worker/relay/messages/forwarder.h"
#include "worker/relay/redis/connection.h"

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

struct StreamPosition {
  std::string id = "0-0";
  int64_t count = 0;           // entries that were relayed, skipped at the start, or reported missing
  std::string checksum = "-";  // of the entry `id`, if it was relayed
};

// Returns the time in milliseconds, and the sequence number.
std::pair<uint64_t, uint64_t> ParseEntryId(const std::string& id) {
  std::pair<uint64_t, uint64_t> parts;
  char dash = 0;
  std::istringstream(id) >> parts.first >> dash >> parts.second;
  return parts;
}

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

  absl::Status RelayBatch() {
    RETURN_IF_ERROR(LoadPosition());
    ASSIGN_OR_RETURN(const StreamPage page, Read(messages::kBatchBytes));
    if (page.exists) RETURN_IF_ERROR(CheckContinuity(page));
    if (std::exchange(existed_, page.exists) && !page.exists) {
      LogFor("relay").warn("waiting for the stream to be created source={} stream={}", context_.name(),
                           options_.stream);
    }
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
    if (batch.empty()) context_.Sleep(kIdlePoll);
    return absl::OkStatus();
  }

 private:
  absl::Status LoadPosition() {
    RETURN_IF_ERROR(cursor_.Load());
    if (!cursor_.position().empty()) {
      std::istringstream stored(cursor_.position());
      if (stored >> position_.id >> position_.count >> position_.checksum) return absl::OkStatus();
      return cursor_.Unusable("the cursor is malformed");
    }
    position_ = StreamPosition();
    ASSIGN_OR_RETURN(const StreamPage page, Read(/*budget=*/0));
    if (page.exists && options_.start == "latest") return Store({.id = page.last_id, .count = page.added}, {});
    return Store({.count = page.added - page.length}, {});
  }

  absl::Status Store(StreamPosition next, std::vector<NewTask> tasks) {
    RETURN_IF_ERROR(cursor_.Advance(fmt::format("{} {} {}", next.id, next.count, next.checksum), "entry " + next.id,
                                    std::move(tasks)));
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
    if (replaced || (page.length > 0 && ParseEntryId(page.last_id) < id)) {
      return cursor_.Unusable(fmt::format("stream {} was recreated or restored, and no longer matches the cursor at {}",
                                          options_.stream, position_.id));
    }
    // The number of unread entries is known only at either end of the stream.
    if (!page.at_end && ParseEntryId(page.first_id) <= id) return absl::OkStatus();
    const int64_t count = page.added - (page.at_end ? static_cast<int64_t>(page.entries.size()) : page.length);
    const int64_t missing = count - position_.count;
    if (missing == 0) return absl::OkStatus();
    RETURN_IF_ERROR(Store({position_.id, count, position_.checksum}, {}));
    context_.CountGap();
    if (missing > 0) {
      LogFor("relay").error("entries were deleted before they were relayed source={} entries={}", context_.name(),
                            missing);
    } else {
      LogFor("relay").error("the stream was recreated or restored, so entries may be missing source={}",
                            context_.name());
    }
    return absl::OkStatus();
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
  bool existed_ = true;
};

}  // namespace

absl::Status RelayStream(const SourceOptions& options, SourceContext& context) {
  Connection connection;
  RETURN_IF_ERROR(connection.Open(options.server));
  StreamSource source(options, context, connection);
  while (!context.stopping()) {
    const absl::Status status = source.RelayBatch();
    if (!absl::IsAborted(status)) RETURN_IF_ERROR(status);
  }
  return absl::OkStatus();
}

}  // namespace penstock::relay::redis
