#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"
#include "penstock/v1/stats_service.grpc.pb.h"

namespace penstock::cli {
namespace {

struct StatsArguments {
  v1::GetStatsRequest request;
  std::optional<Moment> since;
  std::optional<Moment> until;
};

struct ThroughputUnit {
  double seconds;
  const char* suffix;
};

// One unit for a whole column: the shortest in which the highest rate reaches 1 and no rate rounds to zero.
template <class Rows>
ThroughputUnit ChooseThroughputUnit(const Rows& rows, double other_rate = 0) {
  std::set<double> rates = {other_rate};
  for (const auto& row : rows) rates.insert(row.stats().throughput());
  rates.erase(0.0);
  constexpr ThroughputUnit kShortUnits[] = {{1, "/s"}, {60, "/min"}, {3'600, "/h"}};
  for (const ThroughputUnit& unit : kShortUnits) {
    if (rates.empty() || (*rates.rbegin() * unit.seconds >= 1 && *rates.begin() * unit.seconds >= 0.01)) return unit;
  }
  return {86'400, "/day"};
}

Cell FailureRateCell(const v1::TaskStats& stats) {
  if (stats.failed() == 0) return {stats.completed() == 0 ? "-" : "0%", Style::kDim};
  return {stats.failure_rate() < 0.001 ? "<0.1%" : fmt::format("{:.1f}%", 100 * stats.failure_rate()), Style::kYellow};
}

Row WithStats(Row row, const v1::TaskStats& stats, const ThroughputUnit& unit) {
  const auto time = [](const v1::DurationStats& all, const google::protobuf::Duration& value) {
    return all.count() == 0 ? Cell("-", Style::kDim) : Cell(penstock::FormatDuration(FromProto(value)));
  };
  const v1::DurationStats& wait = stats.wait_time();
  const v1::DurationStats& run = stats.run_time();
  row.insert(row.end(),
             {{{.title = "COMPLETED", .right = true, .optional = 4}, FormatCount(stats.completed())},
              {{.title = "RATE", .right = true}, FormatRate(stats.throughput() * unit.seconds) + unit.suffix},
              {{.title = "FAILED", .right = true, .optional = 1}, FormatCount(stats.failed())},
              {{.title = "FAIL%", .right = true}, FailureRateCell(stats)},
              {{.title = "DEAD", .right = true, .optional = 1}, FormatCount(stats.dead())},
              {{.title = "WAIT-P50", .right = true, .optional = 2}, time(wait, wait.p50())},
              {{.title = "WAIT-P95", .right = true}, time(wait, wait.p95())},
              {{.title = "RUN-P50", .right = true, .optional = 3}, time(run, run.p50())},
              {{.title = "RUN-P95", .right = true}, time(run, run.p95())}});
  return row;
}

std::string StatsTime(const google::protobuf::Timestamp& time) {
  return absl::FormatTime("%Y-%m-%d %H:%M:%S %Z", FromProto(time), absl::LocalTimeZone());
}

Table StatsByName(v1::StatsGrouping grouping, const v1::GetStatsResponse& response) {
  const ThroughputUnit unit = ChooseThroughputUnit(response.rows(), response.other().throughput());
  Table table;
  const auto add = [&](const std::string& queue, const std::string& type, const v1::TaskStats& stats) {
    Row row;
    if (grouping != v1::STATS_GROUPING_TYPE) row.push_back({{.title = "QUEUE", .shrink_to = 12}, queue});
    if (grouping != v1::STATS_GROUPING_QUEUE) row.push_back({{.title = "TYPE", .shrink_to = 12}, type});
    table.Add(WithStats(std::move(row), stats, unit));
  };
  for (const v1::StatsRow& row : response.rows()) add(row.queue(), row.type(), row.stats());
  if (response.has_other()) add("(other)", "(other)", response.other());
  if (response.has_other() || response.rows_size() != 1) add("(all)", "(all)", response.total());
  return table;
}

Table StatsByTime(bool with_load, const v1::GetStatsResponse& response) {
  const ThroughputUnit unit = ChooseThroughputUnit(response.points());
  Table table;
  for (const v1::StatsPoint& point : response.points()) {
    Row row;
    row.push_back({{.title = "TIME"}, StatsTime(point.time())});
    if (with_load) {
      row.push_back({{.title = "AVAILABLE", .right = true, .optional = 5}, FormatCount(point.available())});
      row.push_back({{.title = "ENQUEUED", .right = true, .optional = 3}, FormatCount(point.enqueued())});
    }
    table.Add(WithStats(std::move(row), point.stats(), unit));
  }
  return table;
}

absl::Status ShowStats(CommandContext& context, const StatsArguments& arguments) {
  v1::GetStatsRequest request = arguments.request;
  const absl::Time now = context.Now();
  const absl::Time end = arguments.until ? std::min(now, arguments.until->At(now)) : now;
  const absl::Time oldest = arguments.since ? arguments.since->At(now) : end;
  if (now - oldest > absl::Hours(7 * 24)) {
    return absl::InvalidArgumentError("statistics are retained for 7 days; choose a later time, such as --since 7d");
  }
  if (arguments.until) SetProto(end, request.mutable_end_time());
  if (arguments.since) {
    if (end - oldest < absl::Seconds(1)) {
      return absl::InvalidArgumentError("--since must be at least 1s before --until, which defaults to now");
    }
    SetProto(end - oldest, request.mutable_window());
  }
  ASSIGN_OR_RETURN(const v1::GetStatsResponse response, Call(context, &v1::StatsService::Stub::GetStats, request));
  RETURN_IF_ERROR(PrintMessage(context, response, "", [&] {
    context.Note(
        fmt::format("Statistics from {} to {}", StatsTime(response.start_time()), StatsTime(response.end_time())));
    const Table table = request.include_points() ? StatsByTime(request.type().empty(), response)
                                                 : StatsByName(request.group_by(), response);
    return table.Render(context.MakeTableOptions());
  }));
  if (response.incomplete()) {
    context.Note("The counts may be too low: too many queues or types were active at once, or a record is corrupt.");
  }
  // A missing queue is not an error, because statistics outlive their queue.
  if (!request.queue().empty() && response.rows().empty()) {
    const absl::Status status = Call(context, &AdminStub::GetQueue, request.queue()).status();
    if (!absl::IsNotFound(status)) return status;
    context.Note(fmt::format("Queue {} does not exist; see penstock queue list.", request.queue()));
  }
  return absl::OkStatus();
}

}  // namespace

void AddStatsCommand(const CommandGroup& root) {
  auto [app, arguments] = root.Add("stats", "Show throughput, failure rate, wait and run time by task type",
                                   "penstock stats\n"
                                   "penstock stats --queue mail --since 24h\n"
                                   "penstock stats --type mail.send --since 7d --history",
                                   ShowStats);
  v1::GetStatsRequest* const request = &arguments.request;
  AddField(app, request, "--queue QUEUE", "queue", "Count only tasks in this queue");
  AddField(app, request, "--type TYPE", "type", "Count only tasks of this type");
  AddMoment(app, "--since", &arguments.since, "Start at this time, or this long ago; up to 7d [1h before --until]");
  AddMoment(app, "--until", &arguments.until, "End at this time, or this long ago [now]");
  CLI::Option* const by =
      AddField(app, request, "--by both|queue|type", "group_by", "Group rows by queue, type or both [both]");
  CLI::Option* const limit = AddField(app, request, "--limit NUMBER", "limit",
                                      "Show this many rows, and sum the rest as (other) [100]", 1, 1'000);
  AddField(app, request, "--history", "include_points", "Show one row per time step")->excludes(by)->excludes(limit);
}

}  // namespace penstock::cli
