#include "tests/languages/driver_output.h"

#include <cmath>
#include <vector>

#include "client/json.h"
#include "common/status.h"

namespace penstock::languages {

absl::Status EmitValues(const Json& order, TaskContext& context) {
  if (order.contains("invalid"))
    return order.at("invalid") == "nan" ? context.Emit(std::nan("")) : context.Emit("\xff");
  for (int i = 0; i < order.value("count", 1); ++i) {
    RETURN_IF_ERROR(order.contains("json") ? context.Emit(order.at("json")) : context.Emit(i));
  }
  return absl::OkStatus();
}

absl::Status ReportCosts(const Json& costs, TaskContext& context) {
  for (const auto& [unit, amount] : costs.items()) RETURN_IF_ERROR(context.ReportCost(unit, amount.get<int64_t>()));
  return absl::OkStatus();
}

void FollowStream(Client& client, TaskId id, const Json& request, const std::stop_token& stop,
                  const std::function<void(const Json&)>& write) {
  const auto send = [&](Json event) {
    event["event"] = "output";
    event["of"] = request.at("id");
    write(event);
  };
  std::vector<TaskStreamEvent> items;
  const auto visit = [&](const TaskStreamEvent& event) -> absl::Status {
    if (event.kind == TaskStreamEvent::Kind::kItem) {
      ASSIGN_OR_RETURN(const Json value, event.value<Json>());
      send({{"kind", "item"}, {"position", event.position}, {"step", event.step}, {"value", value}});
      items.push_back(event);
    } else if (event.kind == TaskStreamEvent::Kind::kRestart) {
      std::vector<uint64_t> discards;
      for (const TaskStreamEvent& item : items) {
        if (event.Discards(item)) discards.push_back(item.position);
      }
      send({{"kind", "restart"}, {"position", event.position}, {"attempt", event.attempt}, {"discards", discards}});
    } else {
      send({{"kind", "end"}, {"task", ToJson(*event.task)}});
    }
    return absl::OkStatus();
  };
  const absl::Status status = client.Stream(id, visit,
                                            {.after = request.value("after", 0U),
                                             .timeout = ToDuration(request, "timeout", absl::InfiniteDuration()),
                                             .stop = stop});
  if (!status.ok() && !stop.stop_requested()) send({{"error", ToJson(status)}});
}

}  // namespace penstock::languages
