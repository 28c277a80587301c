#include "broker/api/admin/convert_throttle.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/api/fields.h"
#include "common/breaker_update.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Names that are given replace all. `any_text`: they are groups or keys, which may hold any characters.
absl::Status ReadNames(const FieldPath* parent, std::string_view field,
                       const google::protobuf::RepeatedPtrField<std::string>& names, bool any_text,
                       const ApiLimits& limits, std::optional<std::vector<std::string>>* out) {
  if (names.empty()) return absl::OkStatus();
  const FieldPath list(parent, field);
  RETURN_IF_ERROR(CheckCount(list, static_cast<size_t>(names.size()), limits.throttle_names));
  for (int i = 0; i < names.size(); ++i) {
    const FieldPath at = list.At(i);
    RETURN_IF_ERROR(any_text ? CheckSize(at, names[i], 1, limits.key) : CheckName(at, names[i], limits.name));
  }
  out->emplace(names.begin(), names.end());
  return absl::OkStatus();
}

absl::StatusOr<ThrottleRate> ToRate(const FieldPath& at, const v1::ThrottleRate& request, uint32_t max) {
  ThrottleRate rate;
  RETURN_IF_ERROR(CheckNumber(FieldPath(at, "tasks"), request.tasks(), 1, max));
  rate.tasks = request.tasks();
  ASSIGN_OR_RETURN(rate.period, CheckSpan(FieldPath(at, "period"), request.period(), kMilli, kDay));
  if (request.burst() != 0) {
    RETURN_IF_ERROR(CheckNumber(FieldPath(at, "burst"), request.burst(), 1, max));
  }
  rate.burst = request.burst();
  return rate;
}

absl::StatusOr<breaker::Settings> ToBreaker(const FieldPath& at, const v1::CircuitBreaker& request) {
  constexpr int64_t kBreakerWindowMax = 1'000;
  constexpr size_t kBreakerErrorTypesMax = 100;
  constexpr size_t kBreakerErrorTypeBytes = 256;
  breaker::Settings settings;
  if (request.has_failure_percent()) settings.failure_percent = request.failure_percent();
  RETURN_IF_ERROR(CheckNumber(FieldPath(at, "failure_percent"), settings.failure_percent, 1, 100));
  if (request.has_window()) settings.window = request.window();
  RETURN_IF_ERROR(CheckNumber(FieldPath(at, "window"), settings.window, 1, kBreakerWindowMax));
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "open_for"), request.has_open_for(), request.open_for(), kMilli, kDay,
                           &settings.open_for));
  settings.max_open_for = std::max(settings.max_open_for, settings.open_for);
  const FieldPath max_open_for(at, "max_open_for");
  RETURN_IF_ERROR(
      ReadSpan(max_open_for, request.has_max_open_for(), request.max_open_for(), kMilli, kDay, &settings.max_open_for));
  if (settings.max_open_for < settings.open_for) {
    return BadField(max_open_for, "must not be shorter than open_for; raise it, or lower open_for");
  }
  const FieldPath types(at, "error_types");
  RETURN_IF_ERROR(CheckCount(types, static_cast<size_t>(request.error_types_size()), kBreakerErrorTypesMax));
  for (int i = 0; i < request.error_types_size(); ++i) {
    RETURN_IF_ERROR(CheckSize(types.At(i), request.error_types(i), 1, kBreakerErrorTypeBytes));
    settings.error_types.push_back(request.error_types(i));
  }
  return settings;
}

void FillBreaker(const breaker::Settings& settings, v1::CircuitBreaker* out) {
  out->set_failure_percent(settings.failure_percent);
  out->set_window(settings.window);
  SetDuration(settings.open_for, out->mutable_open_for());
  SetDuration(settings.max_open_for, out->mutable_max_open_for());
  out->mutable_error_types()->Assign(settings.error_types.begin(), settings.error_types.end());
}

// If an update keeps the unit, only the core knows which limit applies.
uint32_t MaxLimitOf(const ThrottleChange& change) { return change.unit == "" ? kMaxPlainLimit : kMaxUnitLimit; }

// Reads the fields of the rate that the mask names, or else the entire rate. Returns the other paths, each once.
absl::StatusOr<google::protobuf::FieldMask> ReadRateUpdate(const v1::UpdateThrottleRequest& request,
                                                           ThrottleChange* change) {
  const FieldPath at("rate");
  const v1::ThrottleRate& rate = request.rate();
  const uint32_t max = MaxLimitOf(*change);
  google::protobuf::FieldMask others;
  std::set<std::string_view> seen;
  for (const std::string& path : request.update_mask().paths()) {
    if (!seen.insert(path).second) continue;
    if (path == "rate.tasks") {
      RETURN_IF_ERROR(CheckNumber(FieldPath(at, "tasks"), rate.tasks(), 1, max));
      change->rate_tasks = rate.tasks();
    } else if (path == "rate.period") {
      ASSIGN_OR_RETURN(change->rate_period, CheckSpan(FieldPath(at, "period"), rate.period(), kMilli, kDay));
    } else if (path == "rate.burst") {
      if (rate.burst() != 0) RETURN_IF_ERROR(CheckNumber(FieldPath(at, "burst"), rate.burst(), 1, max));
      change->rate_burst = rate.burst();
    } else {
      others.add_paths(path);
    }
  }
  if (request.has_rate() && !change->rate_tasks && !change->rate_period && !change->rate_burst) {
    ASSIGN_OR_RETURN(change->rate, ToRate(at, rate, max));
  }
  return others;
}

absl::Status ReadBreakerUpdate(const v1::UpdateThrottleRequest& request, const google::protobuf::FieldMask& mask,
                               ThrottleChange* change) {
  if (mask.paths().empty()) {
    if (!request.has_circuit_breaker()) return absl::OkStatus();
    ASSIGN_OR_RETURN(change->circuit_breaker, ToBreaker(FieldPath("circuit_breaker"), request.circuit_breaker()));
    return absl::OkStatus();
  }
  RETURN_IF_ERROR(breaker_update::CheckMask(mask));
  // The core runs the merge, so its input must be small.
  v1::CircuitBreaker given = request.circuit_breaker();
  given.DiscardUnknownFields();
  v1::CircuitBreaker independent = given;
  if (!independent.has_open_for()) independent.clear_max_open_for();
  RETURN_IF_ERROR(ToBreaker(FieldPath("circuit_breaker"), independent).status());
  change->adds_breaker = request.has_circuit_breaker();
  change->merge_breaker = [given, mask](const std::optional<breaker::Settings>& settings) {
    v1::CircuitBreaker stored;
    if (settings) FillBreaker(*settings, &stored);
    return ToBreaker(FieldPath("circuit_breaker"), breaker_update::Merge(given, mask, std::move(stored)));
  };
  return absl::OkStatus();
}

// What a new throttle and a changed one have in common. `parent`: where the fields stand; null: in the request itself.
template <class Request>
absl::Status ReadCommon(const FieldPath* parent, const Request& request, const ApiLimits& limits,
                        ThrottleChange* change) {
  const auto at = [parent](std::string_view name) { return FieldPath(parent, name); };
  RETURN_IF_ERROR(ReadNames(parent, "queues", request.queues(), false, limits, &change->queues));
  for (const std::string& queue : request.queues()) {
    RETURN_IF_ERROR(CheckPartition(at("queues"), queue, limits));
  }
  RETURN_IF_ERROR(ReadNames(parent, "types", request.types(), false, limits, &change->types));
  RETURN_IF_ERROR(ReadNames(parent, "groups", request.groups(), true, limits, &change->groups));
  RETURN_IF_ERROR(ReadNames(parent, "keys", request.keys(), true, limits, &change->keys));
  RETURN_IF_ERROR(CheckEnum(at("per"), v1::ThrottlePer_IsValid, request.per(),
                            "not a valid throttle scope; expected all, queue, type, group or key"));
  if (request.per() != v1::THROTTLE_PER_UNSPECIFIED) change->per = static_cast<ThrottlePer>(request.per());
  if (!request.unit().empty()) RETURN_IF_ERROR(CheckName(at("unit"), request.unit(), costs::kMaxUnitBytes));
  if (request.has_max_running()) {
    RETURN_IF_ERROR(CheckNumber(at("max_running"), request.max_running(), 1, MaxLimitOf(*change)));
    change->max_running = request.max_running();
  }
  RETURN_IF_ERROR(CheckSize(at("note"), request.note(), 0, limits.text));
  return absl::OkStatus();
}

absl::Status NoThrottleForAll(const FieldPath& field) {
  return BadField(field,
                  "a throttle cannot span partitions. Specify its queues, and create one throttle per partition");
}

ThrottleCommand Finish(ThrottleVerb verb, const std::string& name, ThrottleChange change) {
  ThrottleCommand command;
  command.verb = verb;
  command.name = name;
  command.change = std::make_shared<const ThrottleChange>(std::move(change));
  return command;
}

}  // namespace

absl::StatusOr<ThrottleCommand> ToCommand(const v1::CreateThrottleRequest& request, const ApiLimits& limits) {
  const FieldPath at("throttle");
  const v1::Throttle& throttle = request.throttle();
  const std::string first_queue = throttle.queues().empty() ? "" : throttle.queues(0);
  RETURN_IF_ERROR(CheckNewQualifiedName(FieldPath(at, "name"), throttle.name(), first_queue, limits.name));
  ThrottleChange change;
  change.unit = throttle.unit();
  RETURN_IF_ERROR(ReadCommon(&at, throttle, limits, &change));
  if (throttle.has_rate()) {
    ASSIGN_OR_RETURN(change.rate, ToRate(FieldPath(at, "rate"), throttle.rate(), MaxLimitOf(change)));
  }
  if (throttle.has_circuit_breaker()) {
    ASSIGN_OR_RETURN(change.circuit_breaker, ToBreaker(FieldPath(at, "circuit_breaker"), throttle.circuit_breaker()));
  }
  if (limits.placement.divided() && !change.queues) return NoThrottleForAll(FieldPath(at, "queues"));
  change.note = throttle.note();
  return Finish(ThrottleVerb::kCreate, throttle.name(), std::move(change));
}

absl::StatusOr<ThrottleCommand> ToCommand(const v1::UpdateThrottleRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckQualifiedName(FieldPath("name"), request.name(), limits.name));
  if (request.no_max_running() && request.has_max_running()) {
    return BadField(FieldPath("max_running"), "cannot be combined with no_max_running");
  }
  if (request.no_rate() && request.has_rate()) return BadField(FieldPath("rate"), "cannot be combined with no_rate");
  if (request.no_circuit_breaker() && request.has_circuit_breaker()) {
    return BadField(FieldPath("circuit_breaker"), "cannot be combined with no_circuit_breaker");
  }
  ThrottleChange change;
  if (request.has_unit()) change.unit = request.unit();
  RETURN_IF_ERROR(ReadCommon(nullptr, request, limits, &change));
  ASSIGN_OR_RETURN(const google::protobuf::FieldMask breaker_mask, ReadRateUpdate(request, &change));
  RETURN_IF_ERROR(ReadBreakerUpdate(request, breaker_mask, &change));
  const auto give_up = [](bool all, std::string_view field, auto* names) {
    if (all && *names) return BadField(FieldPath(field), fmt::format("cannot be combined with all_{}", field));
    if (all) names->emplace();
    return absl::OkStatus();
  };
  if (limits.placement.divided() && request.all_queues()) return NoThrottleForAll(FieldPath("all_queues"));
  RETURN_IF_ERROR(give_up(request.all_queues(), "queues", &change.queues));
  RETURN_IF_ERROR(give_up(request.all_types(), "types", &change.types));
  RETURN_IF_ERROR(give_up(request.all_groups(), "groups", &change.groups));
  RETURN_IF_ERROR(give_up(request.all_keys(), "keys", &change.keys));
  if (request.no_max_running()) change.max_running = 0;
  if (request.no_rate()) change.rate.emplace();
  change.no_circuit_breaker = request.no_circuit_breaker();
  if (request.has_note()) change.note = request.note();
  return Finish(ThrottleVerb::kUpdate, request.name(), std::move(change));
}

absl::StatusOr<ThrottleCommand> ToCommand(const v1::ResetThrottleRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(ThrottleCommand command, ToNamedCommand<ThrottleCommand>(ThrottleVerb::kReset, request, limits));
  RETURN_IF_ERROR(CheckSize(FieldPath("scope"), request.scope(), 0, std::max<size_t>(limits.key, limits.name)));
  command.scope = request.scope();
  return command;
}

void ToProto(const ThrottleView& throttle, v1::Throttle* out) {
  const ThrottleDefinition& definition = throttle.definition;
  out->set_name(throttle.name);
  out->mutable_queues()->Assign(definition.queues.begin(), definition.queues.end());
  out->mutable_types()->Assign(definition.types.begin(), definition.types.end());
  out->mutable_groups()->Assign(definition.groups.begin(), definition.groups.end());
  out->mutable_keys()->Assign(definition.keys.begin(), definition.keys.end());
  out->set_per(static_cast<v1::ThrottlePer>(definition.per));
  if (definition.max_running > 0) out->set_max_running(definition.max_running);
  if (definition.rate.tasks > 0) {
    out->mutable_rate()->set_tasks(definition.rate.tasks);
    SetDuration(definition.rate.period, out->mutable_rate()->mutable_period());
    out->mutable_rate()->set_burst(definition.rate.burst);
  }
  if (definition.circuit_breaker) FillBreaker(*definition.circuit_breaker, out->mutable_circuit_breaker());
  out->set_open_circuits(throttle.open_circuits);
  out->set_throttled_tasks(throttle.throttled_tasks);
  out->set_more_throttled_tasks(throttle.more_throttled_tasks);
  out->set_note(definition.note);
  out->set_unit(definition.unit);
  SetTimestamp(throttle.create_time, out->mutable_create_time());
  SetTimestamp(throttle.update_time, out->mutable_update_time());
  out->set_running(throttle.running);
  out->set_waiting_meters(throttle.waiting_meters);
  for (const MeterView& meter : throttle.meters) {
    v1::ThrottleMeter* view = out->add_meters();
    view->set_scope(meter.scope);
    view->set_running(meter.running);
    view->set_available(meter.available);
    view->set_state(static_cast<v1::MeterState>(meter.state));
    if (meter.opens != 0) SetTimestamp(meter.opens, view->mutable_open_time());
    view->set_waiting(meter.waiting);
    view->set_circuit(static_cast<v1::CircuitState>(meter.circuit));
    view->set_failures(meter.failures);
    view->set_throttled_tasks(meter.throttled_tasks);
  }
  out->set_more_meters(throttle.more_meters);
}

}  // namespace penstock::broker
