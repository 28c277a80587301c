#include "absl/strings/str_join.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr int kUnitsMax = 1'000'000;

std::string PerText(v1::ThrottlePer per) {
  return per == v1::THROTTLE_PER_UNSPECIFIED ? "all" : Word(v1::ThrottlePer_Name(per), "THROTTLE_PER_");
}

std::string StateText(v1::MeterState state) {
  return state == v1::METER_STATE_UNSPECIFIED ? "open" : Word(v1::MeterState_Name(state), "METER_STATE_");
}

std::string RateText(const v1::ThrottleRate& rate) {
  return fmt::format("{}/{}", FormatCount(rate.tasks()), penstock::FormatDuration(FromProto(rate.period())));
}

std::string NamesText(const google::protobuf::RepeatedPtrField<std::string>& names) {
  return names.empty() ? "all" : Printable(absl::StrJoin(names, ", "));
}

// Whose tasks it counts, as in a list: all of them, or those of some groups or keys.
std::string OfText(const v1::Throttle& throttle) {
  std::string text;
  if (!throttle.groups().empty()) text = "group " + NamesText(throttle.groups());
  if (!throttle.keys().empty()) text += (text.empty() ? "key " : ", key ") + NamesText(throttle.keys());
  return text.empty() ? "all" : text;
}

Row MeterRow(const v1::Throttle& throttle, const v1::ThrottleMeter& meter, absl::Time now) {
  std::string scope = meter.scope();
  if (scope.empty()) scope = throttle.per() <= v1::THROTTLE_PER_ALL ? "all" : "?";
  const std::string state = StateText(meter.state());
  return {{{.title = "METER", .shrink_to = 12}, {scope, Style::kBold}},
          {{.title = "RUNNING", .right = true}, throttle.has_max_running() ? FormatCount(meter.running()) : "-"},
          {{.title = "AVAILABLE", .right = true}, throttle.has_rate() ? std::to_string(meter.available()) : "-"},
          {{.title = "WAITING", .right = true}, FormatCount(meter.waiting())},
          {{.title = "STATE"}, {state, state == "open" ? Style::kPlain : Style::kYellow}},
          {{.title = "NEXT START"}, Relative(FromProto(meter.open_time()), now)}};
}

std::string RenderThrottle(const CommandContext& context, const v1::Throttle& throttle) {
  const absl::Time now = context.Now();
  Facts facts(11);
  facts.Add("throttle", Paint(throttle.name(), Style::kBold, context.Color()));
  facts.Add("note", Printable(throttle.note()));
  facts.Add("queues", NamesText(throttle.queues()));
  facts.Add("types", NamesText(throttle.types()));
  if (!throttle.groups().empty()) facts.Add("groups", NamesText(throttle.groups()));
  if (!throttle.keys().empty()) facts.Add("keys", NamesText(throttle.keys()));
  facts.Add("per", PerText(throttle.per()));
  if (throttle.has_max_running()) {
    facts.Add("max running",
              fmt::format("{}, {} running", FormatCount(throttle.max_running()), FormatCount(throttle.running())));
  }
  if (throttle.has_rate()) {
    facts.Add("rate", fmt::format("{}, burst {}", RateText(throttle.rate()), FormatCount(throttle.rate().burst())));
  }
  facts.Add("created", RelativeAndExact(FromProto(throttle.create_time()), now));
  facts.Add("updated", RelativeAndExact(FromProto(throttle.update_time()), now));
  if (throttle.meters().empty()) return facts.text;
  Table table;
  for (const v1::ThrottleMeter& meter : throttle.meters()) table.Add(MeterRow(throttle, meter, now));
  return facts.text + "\n" + table.Render(context.MakeTableOptions()) + (throttle.more_meters() ? "and more\n" : "");
}

Row ThrottleRow(const v1::Throttle& throttle, absl::Time) {
  const bool caps = throttle.has_max_running();
  const uint64_t waiting = throttle.waiting_meters();
  return {{{.title = "NAME", .shrink_to = 12}, {throttle.name(), Style::kBold}},
          {{.title = "QUEUES", .shrink_to = 10, .optional = 2}, NamesText(throttle.queues())},
          {{.title = "TYPES", .shrink_to = 10, .optional = 1}, NamesText(throttle.types())},
          {{.title = "GROUPS/KEYS", .shrink_to = 12}, OfText(throttle)},
          {{.title = "PER"}, PerText(throttle.per())},
          {{.title = "MAX", .right = true}, caps ? FormatCount(throttle.max_running()) : "-"},
          {{.title = "RUNNING", .right = true}, caps ? FormatCount(throttle.running()) : "-"},
          {{.title = "RATE", .right = true}, throttle.has_rate() ? RateText(throttle.rate()) : "-"},
          {{.title = "BURST", .right = true, .optional = 3},
           throttle.has_rate() ? FormatCount(throttle.rate().burst()) : "-"},
          {{.title = "WAITING METERS", .right = true},
           {FormatCount(waiting), waiting > 0 ? Style::kYellow : Style::kPlain}}};
}

absl::Status PrintThrottle(CommandContext& context, const v1::Throttle& throttle) {
  return PrintMessage(context, throttle, throttle.name(), [&] { return RenderThrottle(context, throttle); });
}

absl::Status GetThrottle(CommandContext& context, const v1::GetThrottleRequest& request) {
  ASSIGN_OR_RETURN(const auto response, Call(context, &ThrottleStub::GetThrottle, request));
  return PrintThrottle(context, response.throttle());
}

absl::Status CheckRate(const v1::ThrottleRate& rate) {
  return rate.burst() > 0 && rate.tasks() == 0 ? absl::InvalidArgumentError("--burst requires --rate")
                                               : absl::OkStatus();
}

absl::Status CreateThrottle(CommandContext& context, const v1::CreateThrottleRequest& request) {
  RETURN_IF_ERROR(CheckRate(request.throttle().rate()));
  ASSIGN_OR_RETURN(const auto response, Call(context, &ThrottleStub::CreateThrottle, request));
  return PrintThrottle(context, response.throttle());
}

absl::Status UpdateThrottle(CommandContext& context, const v1::UpdateThrottleRequest& request) {
  if (request.no_max_running() && request.has_max_running()) {
    return absl::InvalidArgumentError("use either --max-running or --no-max-running, not both");
  }
  if (request.no_rate() && request.has_rate())
    return absl::InvalidArgumentError("use either --rate or --no-rate, not both");
  RETURN_IF_ERROR(CheckRate(request.rate()));
  v1::UpdateThrottleRequest nothing;
  nothing.set_name(request.name());
  if (request.SerializeAsString() == nothing.SerializeAsString()) {
    return absl::InvalidArgumentError("nothing to update; specify a setting, for example --max-running 5");
  }
  ASSIGN_OR_RETURN(const auto response, Call(context, &ThrottleStub::UpdateThrottle, request));
  return PrintThrottle(context, response.throttle());
}

// What create and update have in common: fields of a Throttle, or of a request to change one.
template <class Message>
void AddThrottleFields(CLI::App& command, Message* out) {
  AddField(command, out, "THROTTLE", "name", "Throttle name")->required();
  AddField(command, out, "--queue QUEUE", "queues", "Apply to tasks in this queue (repeatable) [all queues]");
  AddField(command, out, "--type TYPE", "types", "Apply to tasks of this type (repeatable) [all types]");
  AddField(command, out, "--group GROUP", "groups",
           "Apply to tasks in this group, such as one tenant (repeatable) [all groups]");
  AddField(command, out, "--key KEY", "keys", "Apply to tasks with this FIFO key (repeatable) [all keys]");
  AddField(command, out, "--per all|queue|type|group|key", "per",
           "Enforce the limit on all tasks together, or separately per queue, type, group or key [all]");
  const auto set_rate = [out](const Rate& rate) {
    out->mutable_rate()->set_tasks(rate.tasks);
    SetProto(rate.period, out->mutable_rate()->mutable_period());
  };
  AddRate(command, "--rate", set_rate, "Limit the rate at which tasks start, for example 100/s or 5/10m");
  AddField(command, out, "--burst NUMBER", "rate.burst",
           "Let this many tasks start at once after an idle period [the count in --rate]", 1, kUnitsMax);
  AddField(command, out, "--note TEXT", "note", "Attach a description");
}

}  // namespace

void AddThrottleCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("throttle", "Manage rate limits and concurrency limits (throttles)",
                    "penstock throttle create mail-api --type mail.send --max-running 10 --rate 100/s\n"
                    "penstock throttle create tenants --queue reports --per group --max-running 2\n"
                    "penstock throttle create acme --queue reports --group acme --rate 5/s\n"
                    "penstock throttle list\npenstock throttle get mail-api");
  group.AddList("List throttles by name", "penstock throttle list\npenstock throttle list -o json", "throttles",
                &ThrottleStub::ListThrottles, &v1::ListThrottlesResponse::throttles, ThrottleRow);

  auto [get, got] = group.Add("get", "Show a throttle's limits, current usage and remaining capacity",
                              "penstock throttle get mail-api", GetThrottle);
  get.alias("show");
  AddField(get, &got, "THROTTLE", "name", "Throttle name")->required();

  auto [create, created] =
      group.Add("create", "Create a throttle, effective immediately",
                "penstock throttle create mail-api --type mail.send --max-running 10 --rate 100/s\n"
                "penstock throttle create polite --per key --rate 1/10s\n"
                "penstock throttle create acme --queue mail --group acme --rate 5/s",
                CreateThrottle);
  AddThrottleFields(create, created.mutable_throttle());
  AddField(create, &created, "--max-running NUMBER", "throttle.max_running",
           "Limit the number of concurrently running tasks [no limit]", 1, kUnitsMax);

  auto [update, updated] =
      group.Add("update", "Update a throttle immediately, including for tasks that are already waiting",
                "penstock throttle update mail-api --max-running 20\n"
                "penstock throttle update mail-api --no-rate",
                UpdateThrottle);
  AddThrottleFields(update, &updated);
  AddField(update, &updated, "--max-running NUMBER", "max_running", "Limit the number of concurrently running tasks", 1,
           kUnitsMax);
  AddField(update, &updated, "--no-max-running", "no_max_running", "Remove the concurrency limit");
  AddField(update, &updated, "--no-rate", "no_rate", "Remove the rate limit");
  AddField(update, &updated, "--all-queues", "all_queues", "Remove the queue filter");
  AddField(update, &updated, "--all-types", "all_types", "Remove the task type filter");
  AddField(update, &updated, "--all-groups", "all_groups", "Remove the group filter");
  AddField(update, &updated, "--all-keys", "all_keys", "Remove the FIFO key filter");

  group.AddForEach("delete", "Delete a throttle and release the tasks it was holding back",
                   "penstock throttle delete mail-api", "THROTTLE", "One or more throttle names",
                   &ThrottleStub::DeleteThrottle,
                   [](const auto& request, const auto&) { return fmt::format("throttle {} deleted", request.name()); });
}

}  // namespace penstock::cli
