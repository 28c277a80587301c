// StatsService.

#include <memory>
#include <utility>
#include <vector>

#include "broker/api/calls.h"
#include "broker/api/demand/demand_calls.h"
#include "broker/api/fields.h"
#include "broker/api/stats/recorder.h"
#include "broker/api/stats/report.h"

namespace penstock::broker {
namespace {

constexpr int32_t kStatsRowsDefault = 100;
constexpr int32_t kStatsRowsMax = 1'000;

struct StatsWindow {
  Span length = kHour;
  Time end = kNever;  // wall time
};

absl::StatusOr<StatsWindow> CheckStatsRequest(const v1::GetStatsRequest& request, const ApiContext& context) {
  if (!request.queue().empty()) RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), context.limits.name));
  if (!request.type().empty()) RETURN_IF_ERROR(CheckName(FieldPath("type"), request.type(), context.limits.name));
  if (request.limit() != 0) RETURN_IF_ERROR(CheckNumber(FieldPath("limit"), request.limit(), 1, kStatsRowsMax));
  if (!v1::StatsGrouping_IsValid(request.group_by())) {
    return BadField(FieldPath("group_by"), "must be queue_and_type, queue or type");
  }
  StatsWindow window;
  RETURN_IF_ERROR(ReadSpan(FieldPath("window"), request.has_window(), request.window(), kSecond, stats::kRetention,
                           &window.length));
  if (!request.has_end_time()) return window;
  ASSIGN_OR_RETURN(window.end, CheckTime(FieldPath("end_time"), request.end_time()));
  if (window.end < context.WallNow() - stats::kRetention) {
    return BadField(FieldPath("end_time"), "must be within the last 7 days; older statistics are not retained");
  }
  return window;
}

size_t StatsRowLimit(const v1::GetStatsRequest& request) {
  return static_cast<size_t>(request.limit() == 0 ? kStatsRowsDefault : request.limit());
}

std::vector<std::string> ReadablePatterns(const Pass* pass) {
  if (pass == nullptr) return {std::string(kAllQueues)};
  std::vector<std::string> patterns;
  for (const AccessRule& rule : *pass->grant.rules) {
    if (rule.rights.Has(Right::kRead)) patterns.insert(patterns.end(), rule.queues.begin(), rule.queues.end());
  }
  return patterns;
}

void FillStats(Api& api, const v1::GetStatsRequest& request, const StatsWindow& window, const Pass* pass,
               v1::GetStatsResponse* response) {
  const Span offset = api.context.door.WallOffset();
  const auto may_read = [pass](std::string_view queue) {
    return Allows(pass, Right::kRead, queue.empty() ? kAllQueues : queue);
  };
  stats::Report report(request, ReadablePatterns(pass));
  report.AddHistory(api.recorder->Read(window.length, window.end == kNever ? kNever : window.end - offset), offset,
                    may_read);
  // MergeStats needs the histograms, and a type may be among the busiest only when all partitions are added up.
  const bool will_merge = api.context.limits.placement.divided() && request.queue().empty();
  report.Write(will_merge ? size_t{kStatsRowsMax} : StatsRowLimit(request), will_merge || request.include_histograms(),
               response);
}

void GetStats(Api& api, const v1::GetStatsRequest& request, v1::GetStatsResponse* response, Call& call) {
  const absl::StatusOr<StatsWindow> checked = CheckStatsRequest(request, api.context);
  if (!checked.ok()) return call.End(checked.status());
  const auto read = [&api, &request, response, &call, window = *checked] {
    if (call.IsGone()) return call.End(CallerIsGone());
    FillStats(api, request, window, call.pass().get(), response);
    call.End(absl::OkStatus());
  };
  // Collecting first makes the response include every outcome that was acknowledged before the call.
  api.recorder->Collect(
      [&api, &call, read](const absl::Status& collected) {
        const absl::Status status = collected.ok() ? api.reads.Submit(read) : collected;
        if (!status.ok()) call.End(status);
      },
      call.Patience());
}

void ClaimGetStats(const v1::GetStatsRequest& request, Claim* claim) {
  if (!request.queue().empty()) claim->queues = {request.queue()};
}

absl::Status MergeStats(const v1::GetStatsRequest& request, const PartAnswers& answers, const ApiLimits&,
                        v1::GetStatsResponse* out) {
  RETURN_IF_ERROR(AllAnswered(answers));
  std::vector<const v1::GetStatsResponse*> parts;
  for (const PartAnswer& answer : answers) parts.push_back(&ResponseOf<v1::GetStatsResponse>(answer));
  stats::Report report(request);
  report.AddPartitions(std::move(parts));
  report.Write(StatsRowLimit(request), request.include_histograms(), out);
  return absl::OkStatus();
}

}  // namespace

std::vector<Method> StatsMethods() {
  return {Unary<v1::GetStatsRequest, v1::GetStatsResponse>(
              kAsks, Right::kRead, scope::Of<ClaimGetStats, ScopeRule::Visibility::kFilteredByHandler>(),
              route::ByQueueOrFanOut<MergeStats>(), GetStats),
          demand::GetDemandMethod()};
}

}  // namespace penstock::broker
