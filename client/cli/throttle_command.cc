#include "absl/strings/str_join.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/field_errors.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr int kUnitsMax = 2'000'000'000;  // the broker allows less without a unit

std::string PerText(v1::ThrottlePer per) {
  return per == v1::THROTTLE_PER_UNSPECIFIED ? "all" : Word(v1::ThrottlePer_Name(per), "THROTTLE_PER_");
}

std::string StateText(const v1::ThrottleMeter& meter) {
  const v1::MeterState state = meter.state();
  if (meter.circuit() == v1::CIRCUIT_STATE_OPEN) return "circuit open";
  if (meter.circuit() == v1::CIRCUIT_STATE_HALF_OPEN) return "circuit half-open";
  // An "open" meter lets tasks start, which would read as the opposite here.
  if (meter.circuit() == v1::CIRCUIT_STATE_CLOSED && state == v1::METER_STATE_OPEN) {
    return "circuit closed, " + CountOf(meter.failures(), "failure");
  }
  return state == v1::METER_STATE_UNSPECIFIED ? "open" : Word(v1::MeterState_Name(state), "METER_STATE_");
}

std::string LimitText(const v1::Throttle& throttle, uint32_t limit) {
  return FormatCount(limit) + (throttle.unit().empty() ? "" : " " + Printable(throttle.unit()));
}

std::string RateText(const v1::Throttle& throttle) {
  return fmt::format("{}/{}", LimitText(throttle, throttle.rate().tasks()),
                     penstock::FormatDuration(FromProto(throttle.rate().period())));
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

std::string CircuitsText(const v1::Throttle& throttle) {
  if (!throttle.has_circuit_breaker()) return "-";
  return throttle.open_circuits() == 0 ? "closed" : FormatCount(throttle.open_circuits()) + " open";
}

Row MeterRow(const v1::Throttle& throttle, const v1::ThrottleMeter& meter, absl::Time now) {
  std::string scope = meter.scope();
  if (scope.empty())
    scope = throttle.per() <= v1::THROTTLE_PER_ALL ? "all" : fmt::format("(unknown {})", PerText(throttle.per()));
  const absl::Time opens = FromProto(meter.open_time());
  const bool admits = meter.state() <= v1::METER_STATE_OPEN && meter.circuit() <= v1::CIRCUIT_STATE_CLOSED;
  return {{{.title = "METER", .shrink_to = 12}, {scope, Style::kBold}},
          {{.title = "RUNNING", .right = true}, throttle.has_max_running() ? FormatCount(meter.running()) : "-"},
          {{.title = "AVAILABLE", .right = true}, throttle.has_rate() ? std::to_string(meter.available()) : "-"},
          {{.title = "THROTTLED", .right = true}, FormatCount(meter.throttled_tasks())},
          {{.title = "STATE"}, {StateText(meter), admits ? Style::kPlain : Style::kYellow}},
          {{.title = "NEXT START"}, meter.has_open_time() && opens <= now ? "now" : Relative(opens, now)}};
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
    facts.Add("max running", fmt::format("{}, {} running", LimitText(throttle, throttle.max_running()),
                                         FormatCount(throttle.running())));
  }
  if (throttle.has_rate()) {
    const uint32_t burst = throttle.rate().burst();
    facts.Add("rate", RateText(throttle) + (burst == 0 ? "" : ", burst " + FormatCount(burst)));
  }
  if (throttle.has_circuit_breaker()) {
    const v1::CircuitBreaker& breaker = throttle.circuit_breaker();
    facts.Add("breaker",
              fmt::format("opens when {}% of the last {} failed, for {} to {}", breaker.failure_percent(),
                          CountOf(breaker.window(), "attempt"), penstock::FormatDuration(FromProto(breaker.open_for())),
                          penstock::FormatDuration(FromProto(breaker.max_open_for()))));
    facts.Add("error types", NamesText(breaker.error_types()));
    facts.Add("circuits", CircuitsText(throttle));
  }
  if (throttle.waiting_meters() > 0) {
    facts.Add("throttled",
              (throttle.more_throttled_tasks() ? "at least " : "") + CountOf(throttle.throttled_tasks(), "task"));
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
  return {
      {{.title = "NAME", .shrink_to = 12}, {throttle.name(), Style::kBold}},
      {{.title = "QUEUES", .shrink_to = 10, .optional = 2}, NamesText(throttle.queues())},
      {{.title = "TYPES", .shrink_to = 10, .optional = 1}, NamesText(throttle.types())},
      {{.title = "GROUPS/KEYS", .shrink_to = 12}, OfText(throttle)},
      {{.title = "PER"}, PerText(throttle.per())},
      {{.title = "MAX", .right = true}, caps ? LimitText(throttle, throttle.max_running()) : "-"},
      {{.title = "RUNNING", .right = true}, caps ? FormatCount(throttle.running()) : "-"},
      {{.title = "RATE", .right = true}, throttle.has_rate() ? RateText(throttle) : "-"},
      {{.title = "BURST", .right = true, .optional = 3},
       throttle.rate().burst() > 0 ? FormatCount(throttle.rate().burst()) : "-"},
      {{.title = "WAITING METERS", .right = true},
       {FormatCount(waiting), waiting > 0 ? Style::kYellow : Style::kPlain}},
      {{.title = "CIRCUITS"}, {CircuitsText(throttle), throttle.open_circuits() > 0 ? Style::kYellow : Style::kPlain}}};
}

absl::Status PrintThrottle(CommandContext& context, const v1::Throttle& throttle) {
  return PrintMessage(context, throttle, throttle.name(), [&] { return RenderThrottle(context, throttle); });
}

absl::Status GetThrottle(CommandContext& context, const v1::GetThrottleRequest& request) {
  ASSIGN_OR_RETURN(const auto response, Call(context, &ThrottleStub::GetThrottle, request));
  return PrintThrottle(context, response.throttle());
}

absl::Status CreateThrottle(CommandContext& context, const v1::CreateThrottleRequest& request) {
  const v1::ThrottleRate& rate = request.throttle().rate();
  if (rate.burst() > 0 && rate.tasks() == 0) return absl::InvalidArgumentError("--burst requires --rate");
  ASSIGN_OR_RETURN(const auto response, Call(context, &ThrottleStub::CreateThrottle, request));
  return PrintThrottle(context, response.throttle());
}

struct ThrottleUpdate {
  v1::UpdateThrottleRequest request;
  bool default_breaker = false;
  bool no_burst = false;
  bool all_error_types = false;
};

// Names only the given parts of the rate limit and the circuit breaker, so that the broker keeps the others.
void AddUpdateMask(const ThrottleUpdate& given, v1::UpdateThrottleRequest* request) {
  const auto add_if = [request](bool named, const char* path) {
    if (named) request->mutable_update_mask()->add_paths(path);
  };
  add_if(request->rate().tasks() > 0, "rate.tasks");
  add_if(request->rate().tasks() > 0, "rate.period");
  add_if(request->rate().burst() > 0 || given.no_burst, "rate.burst");
  if (given.default_breaker) return;
  add_if(request->has_circuit_breaker(), "circuit_breaker");
  add_if(given.all_error_types, "circuit_breaker.error_types");
}

absl::Status UpdateThrottle(CommandContext& context, const ThrottleUpdate& given) {
  v1::UpdateThrottleRequest request = given.request;
  if (given.default_breaker) request.mutable_circuit_breaker();
  if (request.no_circuit_breaker() && request.has_circuit_breaker()) {
    return absl::InvalidArgumentError("use either circuit breaker settings or --no-circuit-breaker, not both");
  }
  if (request.no_max_running() && request.has_max_running()) {
    return absl::InvalidArgumentError("use either --max-running or --no-max-running, not both");
  }
  if (request.no_rate() && request.has_rate())
    return absl::InvalidArgumentError("use either --rate or --no-rate, not both");
  if (given.no_burst && request.rate().burst() > 0) {
    return absl::InvalidArgumentError("use either --burst or --no-burst, not both");
  }
  if (given.all_error_types && !request.circuit_breaker().error_types().empty()) {
    return absl::InvalidArgumentError("use either --error-type or --all-error-types, not both");
  }
  AddUpdateMask(given, &request);
  v1::UpdateThrottleRequest nothing;
  nothing.set_name(request.name());
  if (request.SerializeAsString() == nothing.SerializeAsString()) {
    return absl::InvalidArgumentError("nothing to update; specify a setting, for example --max-running 5");
  }
  ASSIGN_OR_RETURN(const auto response, Call(context, &ThrottleStub::UpdateThrottle, request));
  return PrintThrottle(context, response.throttle());
}

absl::Status ResetThrottle(CommandContext& context, const v1::ResetThrottleRequest& request) {
  ASSIGN_OR_RETURN(const auto response, Call(context, &ThrottleStub::ResetThrottle, request));
  return PrintMessage(context, response, request.name(), [&] {
    return fmt::format("throttle {}: {} closed\n", request.name(), CountOf(response.closed_circuits(), "circuit"));
  });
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
  CLI::Option* rate = AddRate(command, "--rate", set_rate,
                              "Limit the rate at which tasks start, for example 100/s or 5/10m", kUnitsMax);
  BindField(rate, "rate.tasks");
  AddField(command, out, "--unit NAME", "unit",
           "Count this named cost, such as tokens, in --rate or --max-running; use '' to count tasks");
  AddField(command, out, "--burst NUMBER", "rate.burst",
           "Use a token bucket of this size [none: no period exceeds --rate]", 1, kUnitsMax);
  AddField(command, out, "--failure-percent NUMBER", "circuit_breaker.failure_percent",
           "Open the circuit when this percentage of the window has failed [50]", 1, 100);
  AddField(command, out, "--window NUMBER", "circuit_breaker.window",
           "Measure the failure rate over this many recent attempts [20]", 1, 1'000);
  AddField(command, out, "--open-for DURATION", "circuit_breaker.open_for",
           "Keep the circuit open this long before the first probe [10s]");
  AddField(command, out, "--max-open-for DURATION", "circuit_breaker.max_open_for",
           "Double that time after each failed probe, up to this limit [5m]");
  AddField(command, out, "--error-type TEXT", "circuit_breaker.error_types",
           "Count only failures with this error type (repeatable) [all failures]");
  AddField(command, out, "--note TEXT", "note", "Attach a description");
}

}  // namespace

void AddThrottleCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("throttle", "Manage rate limits, concurrency limits and circuit breakers",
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
                "penstock throttle create llm --queue chat --unit tokens --rate 200000/m\n"
                "penstock throttle create polite --per key --rate 1/10s\n"
                "penstock throttle create crm --type crm.sync --per group --circuit-breaker\n"
                "penstock throttle create acme --queue mail --group acme --rate 5/s",
                CreateThrottle);
  AddThrottleFields(create, created.mutable_throttle());
  create.add_flag_callback(
      "--circuit-breaker", [throttle = created.mutable_throttle()] { throttle->mutable_circuit_breaker(); },
      "Stop dispatch while too many attempts fail; implied by the circuit's settings");
  AddField(create, &created, "--max-running NUMBER", "throttle.max_running",
           "Limit the number of concurrently running tasks [no limit]", 1, kUnitsMax);

  auto [update, update_arguments] =
      group.Add("update", "Update a throttle immediately, including for tasks that are already waiting",
                "penstock throttle update mail-api --max-running 20\n"
                "penstock throttle update mail-api --no-rate",
                UpdateThrottle);
  v1::UpdateThrottleRequest& updated = update_arguments.request;
  AddThrottleFields(update, &updated);
  update.add_flag("--circuit-breaker", update_arguments.default_breaker,
                  "Add or replace the circuit breaker, with defaults for omitted settings");
  AddField(update, &updated, "--no-circuit-breaker", "no_circuit_breaker", "Remove the circuit breaker");
  AddField(update, &updated, "--max-running NUMBER", "max_running", "Limit the number of concurrently running tasks", 1,
           kUnitsMax);
  AddField(update, &updated, "--no-max-running", "no_max_running", "Remove the concurrency limit");
  AddField(update, &updated, "--no-rate", "no_rate", "Remove the rate limit");
  update.add_flag("--no-burst", update_arguments.no_burst, "Remove the burst, so that no period exceeds the rate");
  update.add_flag("--all-error-types", update_arguments.all_error_types, "Let the circuit breaker count all failures");
  AddField(update, &updated, "--all-queues", "all_queues", "Remove the queue filter");
  AddField(update, &updated, "--all-types", "all_types", "Remove the task type filter");
  AddField(update, &updated, "--all-groups", "all_groups", "Remove the group filter");
  AddField(update, &updated, "--all-keys", "all_keys", "Remove the FIFO key filter");

  auto [reset, reset_request] =
      group.Add("reset", "Close a throttle's circuits without waiting for probes",
                "penstock throttle reset crm\npenstock throttle reset crm --scope acme", ResetThrottle);
  AddField(reset, &reset_request, "THROTTLE", "name", "Throttle name")->required();
  AddField(reset, &reset_request, "--scope NAME", "scope",
           "Close only the circuit of this queue, type, group or key [all]");

  group.AddForEach("delete", "Delete a throttle and release the tasks it was holding back",
                   "penstock throttle delete mail-api", "THROTTLE", "One or more throttle names",
                   &ThrottleStub::DeleteThrottle,
                   [](const auto& request, const auto&) { return fmt::format("throttle {} deleted", request.name()); });
}

}  // namespace penstock::cli
