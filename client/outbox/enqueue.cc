#include "client/outbox/enqueue.h"

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "client/middleware/apply.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/json/syntax.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "google/protobuf/util/json_util.h"

namespace penstock::outbox {
namespace {

absl::StatusOr<std::string> QuoteIdentifier(std::string_view name, size_t size_max, Dialect dialect) {
  const auto allowed = [](char c) { return c == '_' || absl::ascii_isalnum(static_cast<unsigned char>(c)); };
  if (name.empty() || name.size() > size_max || (name[0] >= '0' && name[0] <= '9') ||
      !std::all_of(name.begin(), name.end(), allowed)) {
    return InvalidField("table", "must be [SCHEMA.]NAME, of letters, digits and underscores, with at most 56 in NAME");
  }
  return fmt::format("{0}{1}{0}", dialect == Dialect::kMysql ? '`' : '"', name);
}

absl::StatusOr<std::string> Statement(Dialect dialect, std::string_view table) {
  std::string prefix;
  if (const size_t dot = table.find('.'); dot != std::string_view::npos) {
    ASSIGN_OR_RETURN(const std::string schema, QuoteIdentifier(table.substr(0, dot), 63, dialect));
    prefix = schema + '.';
    table.remove_prefix(dot + 1);
  }
  ASSIGN_OR_RETURN(const std::string name, QuoteIdentifier(table, 56, dialect));
  return fmt::format("INSERT INTO {}{} (uid, queue, type, payload, options) VALUES ({})", prefix, name,
                     dialect == Dialect::kPostgres ? "$1, $2, $3, $4, $5" : "?, ?, ?, ?, ?");
}

absl::StatusOr<std::string> OptionsJson(const v1::TaskSpec& rest) {
  std::string json;
  if (const auto status = google::protobuf::util::MessageToJsonString(rest, &json); !status.ok()) {
    return InvalidField("options", std::string(status.message()));
  }
  // Without contentType, the relay assumes JSON.
  if (rest.content_type().empty()) {
    json = fmt::format(R"({{"contentType":""{}{})", json == "{}" ? "" : ",", json.substr(1));
  }
  return api_json::EscapeNonAscii(json);  // every connection encoding preserves ASCII
}

// Version 4.
std::string RandomUuid() {
  const std::string hex = RandomHexId();
  const char variant = "89ab"[static_cast<uint8_t>(RandomBytes(1).front()) % 4];
  return fmt::format("{}-{}-4{}-{}{}-{}", hex.substr(0, 8), hex.substr(8, 4), hex.substr(13, 3), variant,
                     hex.substr(17, 3), hex.substr(20));
}

// What FillTaskSpec leaves to the broker, whose response would come after the commit.
absl::Status CheckOptionPairs(const v1::TaskSpec& spec) {
  const v1::RetryPolicy& policy = spec.retry_policy();
  if (policy.has_max_backoff() && FromProto(policy.max_backoff()) < FromProto(policy.initial_backoff())) {
    return InvalidField("max_backoff", "must be at least initial_backoff");
  }
  if (spec.has_expire_time() && spec.has_run_time() && FromProto(spec.expire_time()) <= FromProto(spec.run_time())) {
    return InvalidField("expire_time", "must be after run_time");
  }
  for (const v1::WorkflowStep& step : spec.workflow().steps()) RETURN_IF_ERROR(CheckOptionPairs(step.task()));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> EnqueueIn(const Transaction& tx, NewTask task) {
  if (!tx.execute) return InvalidField("execute", "is required");
  Insert insert;
  ASSIGN_OR_RETURN(insert.statement, Statement(tx.dialect, tx.table));
  RETURN_IF_ERROR(enqueue_chain::Apply(tx.enqueue_middleware, task));
  v1::TaskSpec spec;
  RETURN_IF_ERROR(RejectCallOptions(task));
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), &spec));
  if (spec.has_cache()) return InvalidField("cache", "is not allowed in an outbox row; omit it");
  if (spec.tags_size() > 15) return InvalidField("tags", "must be at most 15, because the row's uid becomes a tag");
  RETURN_IF_ERROR(CheckOptionPairs(spec));
  RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), spec.mutable_headers()));

  insert.uid = RandomUuid();
  insert.queue.swap(*spec.mutable_queue());
  insert.type.swap(*spec.mutable_type());
  insert.payload.swap(*spec.mutable_payload());
  ASSIGN_OR_RETURN(insert.options, OptionsJson(spec));
  RETURN_IF_ERROR(tx.execute(insert));
  return insert.uid;
}

}  // namespace penstock::outbox
