#include "client/outbox/enqueue.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "client/files/uploads.h"
#include "client/middleware/apply.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/clock.h"
#include "common/json/syntax.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "google/protobuf/util/json_util.h"

namespace penstock::outbox {
namespace {

constexpr absl::Duration kKeepUploadsFor = absl::Hours(7 * 24);
// Older versions of SQLite bind at most 999 parameters, and older ones of MySQL accept packets of 4 MiB.
constexpr size_t kSqliteRowsMax = 199;
constexpr size_t kRowsMax = 1'000;
constexpr size_t kStatementBytesMax = 1 << 20;

absl::StatusOr<std::string> QuoteIdentifier(std::string_view name, size_t size_max, Dialect dialect) {
  const auto allowed = [](char c) { return c == '_' || absl::ascii_isalnum(static_cast<unsigned char>(c)); };
  if (name.empty() || name.size() > size_max || (name[0] >= '0' && name[0] <= '9') ||
      !std::all_of(name.begin(), name.end(), allowed)) {
    return InvalidField("table", "must be [SCHEMA.]NAME, of letters, digits and underscores, with at most 56 in NAME");
  }
  return fmt::format("{0}{1}{0}", dialect == Dialect::kMysql ? '`' : '"', name);
}

absl::StatusOr<std::string> Statement(Dialect dialect, std::string_view table, size_t rows = 1) {
  std::string prefix;
  if (const size_t dot = table.find('.'); dot != std::string_view::npos) {
    ASSIGN_OR_RETURN(const std::string schema, QuoteIdentifier(table.substr(0, dot), 63, dialect));
    prefix = schema + '.';
    table.remove_prefix(dot + 1);
  }
  ASSIGN_OR_RETURN(const std::string name, QuoteIdentifier(table, 56, dialect));
  std::string statement = fmt::format("INSERT INTO {}{} (uid, queue, type, payload, options) VALUES ", prefix, name);
  for (size_t row = 0; row < rows; ++row) {
    if (row > 0) statement += ", ";
    const size_t n = 5 * row;
    statement += dialect == Dialect::kPostgres
                     ? fmt::format("(${}, ${}, ${}, ${}, ${})", n + 1, n + 2, n + 3, n + 4, n + 5)
                     : "(?, ?, ?, ?, ?)";
  }
  return statement;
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

// Version 7, which starts with the time.
std::string NewUid() {
  const std::string hex = fmt::format("{:012x}", absl::ToUnixMillis(WallNow())) + RandomHexId().substr(12);
  const char variant = "89ab"[static_cast<uint8_t>(RandomBytes(1).front()) % 4];
  return fmt::format("{}-{}-7{}-{}{}-{}", hex.substr(0, 8), hex.substr(8, 4), hex.substr(13, 3), variant,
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

// Applies the middleware, and validates the task without uploading its files.
absl::Status PrepareTask(const Transaction& tx, NewTask& task) {
  RETURN_IF_ERROR(enqueue_chain::Apply(tx.enqueue_middleware, task));
  RETURN_IF_ERROR(RejectCallOptions(task));
  if (tx.client == nullptr && file_transfer::NeedsUpload(task)) {
    return InvalidField("files", "need a broker for the upload; set Transaction::client");
  }
  v1::TaskSpec spec;
  RETURN_IF_ERROR(file_transfer::FillSpecBeforeUpload(task, &spec));
  if (spec.has_cache()) return InvalidField("cache", "is not allowed in an outbox row; omit it");
  if (spec.tags_size() > 15) return InvalidField("tags", "must be at most 15, because the row's uid becomes a tag");
  RETURN_IF_ERROR(CheckOptionPairs(spec));
  RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), spec.mutable_headers()));
  return absl::OkStatus();
}

absl::StatusOr<Insert> MakeRow(NewTask task, const std::string& statement) {
  v1::TaskSpec spec;
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), &spec));
  RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), spec.mutable_headers()));
  Insert insert{statement, NewUid()};
  insert.queue.swap(*spec.mutable_queue());
  insert.type.swap(*spec.mutable_type());
  insert.payload.swap(*spec.mutable_payload());
  ASSIGN_OR_RETURN(insert.options, OptionsJson(spec));
  return insert;
}

// Runs one statement for the first of the rows, and returns their number.
absl::StatusOr<size_t> InsertSome(const Transaction& tx, std::span<const Insert> rows) {
  const size_t count_max = std::min(rows.size(), tx.dialect == Dialect::kSqlite ? kSqliteRowsMax : kRowsMax);
  size_t count = 0;
  for (size_t bytes = 0; count < count_max; ++count) {
    const Insert& row = rows[count];
    bytes += row.uid.size() + row.queue.size() + row.type.size() + row.payload.size() + row.options.size();
    if (count > 0 && bytes > kStatementBytesMax) break;
  }
  InsertMany insert{.rows = rows.first(count)};
  ASSIGN_OR_RETURN(insert.statement, Statement(tx.dialect, tx.table, count));
  RETURN_IF_ERROR(tx.execute_many(insert));
  return count;
}

// Uploads the files of prepared tasks, and inserts their rows. `statement` inserts one row.
absl::StatusOr<std::vector<std::string>> InsertTasks(const Transaction& tx, const std::string& statement,
                                                     std::span<NewTask> tasks, bool many_at_once) {
  std::optional<file_transfer::Uploads> uploads;
  if (tx.client != nullptr) RETURN_IF_ERROR(uploads.emplace(*tx.client, kKeepUploadsFor).Add(tasks));
  size_t inserted = 0;
  const absl::Cleanup abort_unused = [&] {
    if (uploads) uploads->AbortFrom(inserted);
  };
  std::vector<Insert> rows;
  std::vector<std::string> uids;
  for (NewTask& task : tasks) {
    ASSIGN_OR_RETURN(Insert row, MakeRow(std::move(task), statement));
    uids.push_back(row.uid);
    rows.push_back(std::move(row));
  }
  while (inserted < rows.size()) {
    if (many_at_once) {
      ASSIGN_OR_RETURN(const size_t count, InsertSome(tx, std::span<const Insert>(rows).subspan(inserted)));
      inserted += count;
    } else {
      RETURN_IF_ERROR(tx.execute(rows[inserted]));
      ++inserted;
    }
  }
  return uids;
}

}  // namespace

absl::StatusOr<std::string> EnqueueIn(const Transaction& tx, NewTask task) {
  if (!tx.execute) return InvalidField("execute", "is required");
  ASSIGN_OR_RETURN(const std::string statement, Statement(tx.dialect, tx.table));
  RETURN_IF_ERROR(PrepareTask(tx, task));
  ASSIGN_OR_RETURN(std::vector<std::string> uids, InsertTasks(tx, statement, {&task, 1}, /*many_at_once=*/false));
  return std::move(uids.front());
}

absl::StatusOr<std::vector<std::string>> EnqueueAllIn(const Transaction& tx, std::vector<NewTask> tasks) {
  if (!tx.execute && !tx.execute_many) return InvalidField("execute_many", "is required, unless execute is set");
  ASSIGN_OR_RETURN(const std::string statement, Statement(tx.dialect, tx.table));
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (const absl::Status status = PrepareTask(tx, tasks[i]); !status.ok()) {
      return Annotate(status, fmt::format("tasks[{}]", i));
    }
  }
  return InsertTasks(tx, statement, tasks, /*many_at_once=*/tx.execute_many != nullptr);
}

}  // namespace penstock::outbox
