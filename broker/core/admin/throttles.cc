#include "broker/core/admin/throttles.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "broker/core/admin/records.h"
#include "broker/core/state/checkpoint.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// For the names of groups and keys that nothing runs of; the others stay nameless.
constexpr int kLanesSearched = 10'000;

// Makes earlier starts count for the new period. A period of 0 forgets them.
void ChangeWindows(CoreState& state, ThrottleId throttle, Span old_period, Span new_period) {
  std::vector<MeterKey> keys;
  const auto& all = state.meter_times();
  for (auto it = all.lower_bound({throttle, 0}); it != all.end() && it->first.throttle == throttle; ++it) {
    keys.push_back(it->first);
  }
  for (const MeterKey& key : keys) {
    MeterTimes times = state.TimesOf(key);
    if (new_period == 0) times.window.clear();
    for (WindowEntry& entry : times.window) entry.end += new_period - old_period;
    state.SetTimes(key, std::move(times));
  }
}

}  // namespace

absl::Status Throttles::Restore(const StoreReader& store) {
  const Keys& keys = context_.keys;
  const auto load = [&](std::string_view key, std::string_view stored) -> absl::Status {
    ASSIGN_OR_RETURN(const auto record, OpenRecord<records::ThrottleRecord>(key, stored));
    const std::string name(key.substr(2));
    Throttle& throttle = throttles_[name];
    throttle.id = ThrottleId(record.id());
    throttle.view.name = name;
    ReadRecord(record, &throttle.view);
    throttle.newer_record = IfNewer(record);
    rules_.Set(throttle.id, name, throttle.view.definition);
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(ScanEach(store, Family::kMeta, keys.First('l'), keys.Past('l'), load));
  RETURN_IF_ERROR(meters_.circuits().Restore(store));
  meters_.Restore();
  return absl::OkStatus();
}

// Numbers of a commit that is lost are given out again, with what they counted.
ThrottleId Throttles::NewId() {
  uint64_t id = context_.sequence << 8;
  while (rules_.Find(ThrottleId(id)) != nullptr) ++id;
  return ThrottleId(id);
}

void Throttles::Apply(const ThrottleCommand& command) {
  ThrottleReply reply;
  absl::Status status = Change(command, &reply);
  if (!status.ok()) return context_.ReplyTo(command.ticket, std::move(status));
  if (command.verb != ThrottleVerb::kGet) context_.effects.needs_sync = true;
  context_.ReplyTo(command.ticket, std::move(reply));
}

absl::Status Throttles::Change(const ThrottleCommand& command, ThrottleReply* reply) {
  auto found = throttles_.find(command.name);
  if (command.verb == ThrottleVerb::kCreate) {
    if (found != throttles_.end()) {
      return absl::AlreadyExistsError(fmt::format("throttle {} already exists", command.name));
    }
    const auto usage = [this](tenancy::SharedLimit::Count count) {
      for (const auto& [name, other] : throttles_) count(tenancy::FirstQueue(other.view.definition.queues), 1);
    };
    const auto& queues = command.change->queues;
    if (!count_limit_.Admits(queues ? tenancy::FirstQueue(*queues) : "", throttles_.size(), 1, usage)) {
      return LimitReached(
          "limits.throttles",
          fmt::format("the limit of {} throttles has been reached; delete some, or raise limits.throttles",
                      context_.options.max_throttles));
    }
    Throttle throttle;
    throttle.id = NewId();
    throttle.view.name = command.name;
    throttle.view.create_time = context_.now.wall;
    RETURN_IF_ERROR(Update(*command.change, "throttle.", &throttle));
    found = throttles_.emplace(command.name, std::move(throttle)).first;
  } else if (found == throttles_.end()) {
    return absl::NotFoundError(fmt::format("throttle {} not found", command.name));
  }
  switch (command.verb) {
    case ThrottleVerb::kGet:
      break;
    case ThrottleVerb::kCreate:
      context_.Fact(LogFact::Kind::kThrottleChanged, FormatLogMessage("created throttle={}", command.name));
      break;
    case ThrottleVerb::kUpdate:
      RETURN_IF_ERROR(Update(*command.change, "", &found->second));
      context_.Fact(LogFact::Kind::kThrottleChanged, FormatLogMessage("updated throttle={}", command.name));
      break;
    case ThrottleVerb::kReset: {
      ASSIGN_OR_RETURN(reply->closed_circuits, Reset(found->second, command.scope));
      return absl::OkStatus();
    }
    case ThrottleVerb::kDelete: {
      const ThrottleId id = found->second.id;
      throttles_.erase(found);
      context_.commit.Delete(Family::kMeta, context_.keys.Throttle(command.name));
      rules_.Remove(id);
      meters_.circuits().Remove(id);
      meters_.Recount(id, true);
      context_.Fact(LogFact::Kind::kThrottleChanged, FormatLogMessage("deleted throttle={}", command.name));
      return absl::OkStatus();
    }
  }
  reply->throttle = Describe(found->second, command.max_meters);
  return absl::OkStatus();
}

absl::Status Throttles::Update(const ThrottleChange& change, std::string_view at, Throttle* throttle) {
  ThrottleDefinition definition = throttle->view.definition;
  if (change.queues) definition.queues = *change.queues;
  if (change.types) definition.types = *change.types;
  if (change.groups) definition.groups = *change.groups;
  if (change.keys) definition.keys = *change.keys;
  if (change.per) definition.per = *change.per;
  if (change.max_running) definition.max_running = *change.max_running;
  if (change.rate) definition.rate = *change.rate;
  if (change.rate_tasks) definition.rate.tasks = *change.rate_tasks;
  if (change.rate_period) definition.rate.period = *change.rate_period;
  if (change.rate_burst) definition.rate.burst = *change.rate_burst;
  if (change.unit) definition.unit = *change.unit;
  if (change.note) definition.note = *change.note;
  if (change.circuit_breaker || change.no_circuit_breaker) definition.circuit_breaker = change.circuit_breaker;
  if (change.merge_breaker && (definition.circuit_breaker || change.adds_breaker)) {
    ASSIGN_OR_RETURN(definition.circuit_breaker, change.merge_breaker(definition.circuit_breaker));
  }
  RETURN_IF_ERROR(Validate(definition, at));
  const ThrottleDefinition& before = throttle->view.definition;
  const bool new_unit = definition.unit != before.unit;
  const bool new_rate = definition.rate != before.rate || definition.per != before.per || new_unit;
  if (new_rate) meters_.ledger().CancelRefunds(throttle->id, new_unit);
  if (new_unit) meters_.ForgetAverage(throttle->id);
  if (new_rate) {
    const bool counts_the_same = !new_unit && definition.per == before.per;
    ChangeWindows(context_.state, throttle->id, MakeWindow(before.rate).period,
                  counts_the_same ? MakeWindow(definition.rate).period : 0);
  }
  if (!definition.circuit_breaker || definition.per != before.per) meters_.circuits().Remove(throttle->id);
  throttle->view.definition = std::move(definition);
  throttle->view.update_time = context_.now.wall;
  context_.Put(Family::kMeta, context_.keys.Throttle(throttle->view.name),
               ToRecord(throttle->view, throttle->id, throttle->newer_record));
  rules_.Set(throttle->id, throttle->view.name, throttle->view.definition);
  meters_.Recount(throttle->id, new_rate);
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> Throttles::Reset(const Throttle& throttle, const std::string& scope) {
  const ThrottleDefinition& definition = throttle.view.definition;
  if (!definition.circuit_breaker) {
    return absl::FailedPreconditionError(
        fmt::format("throttle {} has no circuit breaker to reset", throttle.view.name));
  }
  if (scope.empty()) return meters_.circuits().Reset(throttle.id, std::nullopt);
  if (definition.per == ThrottlePer::kAll) {
    return InvalidField("scope", "must be empty, because the throttle has one circuit for all its tasks");
  }
  uint64_t number = NameHash(scope);
  if (definition.per == ThrottlePer::kType) number = context_.state.FindBaseType(scope).value();
  if (definition.per == ThrottlePer::kQueue) {
    const QueueState* queue = context_.state.FindQueue(scope);
    number = queue == nullptr ? 0 : queue->id.value();
  }
  return meters_.circuits().Reset(throttle.id, number);
}

void Throttles::Answer(const ListThrottlesCommand& command) {
  ThrottlesReply reply;
  auto next = throttles_.upper_bound(command.after);
  for (; next != throttles_.end() && reply.throttles.size() < command.limit; ++next) {
    reply.throttles.push_back(Describe(next->second, 0));
  }
  reply.more = next != throttles_.end();
  context_.ReplyTo(command.ticket, std::move(reply));
}

// --- views ---

ThrottleView Throttles::Describe(const Throttle& throttle, size_t max_meters) {
  ThrottleView view = throttle.view;
  meters_.Describe(throttle.id, max_meters, &view);
  FindSamples(throttle, &view);
  return view;
}

void Throttles::FindSamples(const Throttle& throttle, ThrottleView* view) {
  const ThrottlePer per = throttle.view.definition.per;
  if (view->meters.empty() || (per != ThrottlePer::kGroup && per != ThrottlePer::kKey)) return;
  absl::flat_hash_map<uint64_t, MeterView*> nameless;
  for (MeterView& meter : view->meters) {
    if (meter.scope.empty()) nameless[meter.scope_number] = &meter;
  }
  const ThrottleDefinition& definition = throttle.view.definition;
  for (const std::string& name : per == ThrottlePer::kGroup ? definition.groups : definition.keys) {
    auto found = nameless.find(NameHash(name));
    if (found == nameless.end()) continue;
    found->second->scope = name;
    found->second->sample = TaskId();
    nameless.erase(found);
  }
  const auto find = [&](uint64_t group, uint64_t key) {
    return nameless.find(per == ThrottlePer::kGroup ? group : key);
  };
  context_.state.ForEachLease([&](const Lease& lease) {
    const TaskPlace place = Meters::PlaceOf(context_.state, lease);
    const auto found = find(place.group, place.key);
    if (found == nameless.end()) return;
    found->second->sample = lease.task;
    nameless.erase(found);
  });
  int lanes_left = kLanesSearched;
  for (const auto& [id, lane] : context_.state.lanes()) {
    if (nameless.empty() || lanes_left-- == 0) return;
    const auto found = find(lane->group, lane->key.fifo ? lane->key.name : 0);
    if (found == nameless.end() || !lane->runs.has_front()) continue;
    const FreshRun& front = lane->runs.front();
    const BlockState* state = context_.state.FindBlock(front.block);
    const auto block = context_.blocks.Load(front.block, state != nullptr && state->compacted);
    if (!block.ok() || (*block)->FreshSlots(front.entry).empty()) continue;
    const auto slots = (*block)->FreshSlots(front.entry);
    const uint16_t slot = slots[std::min<size_t>(front.position, slots.size() - 1)];
    found->second->sample = TaskId(context_.state.partition(), front.block.value(), slot);
    nameless.erase(found);
  }
}

}  // namespace penstock::broker
