#include "tests/reliability/fuzz/api_methods.h"

#include <cstdint>
#include <future>
#include <map>
#include <optional>
#include <utility>

#include "broker/api/own_call.h"
#include "tests/reliability/fuzz/api_world.h"
#include "tests/reliability/fuzz/fuzz_input.h"

namespace penstock::broker {
namespace {

constexpr uint32_t kKeyTopBit = 1U << 31;

// Must match method_key in make_corpus.py.
uint32_t MethodKey(const Method& method) {
  uint32_t hash = 2'166'136'261;
  for (const char c : method.request->GetDescriptor()->name()) hash = (hash ^ static_cast<uint8_t>(c)) * 16'777'619;
  return hash | kKeyTopBit;
}

// An API without an engine. It records a posted command and rejects it with Unavailable, which ends the call.
struct RecordingApi final : CommandDoor, BrokerFacts {
  absl::Status Post(Command&& command, size_t, absl::Duration) override {
    posted = command;
    return absl::UnavailableError("recorded");
  }
  absl::Status MayEnqueue(size_t, absl::Duration) override { return absl::OkStatus(); }
  void WhenRoom(std::function<void()> room) override { room(); }
  int EnqueueWindow() const override { return 1; }
  std::unique_ptr<StoreReader> Snapshot() const override { return nullptr; }
  v1::BrokerStatus Read() const override {
    v1::BrokerStatus status;
    status.set_web_url("http://broker.invalid/");
    return status;
  }

  std::optional<Command> posted;
  ManualClock clock;
  TicketTable tickets;
  Api api{ApiOptions(), *this, tickets, *this, clock};
};

}  // namespace

const Method* TakeMethodKey(std::string_view* part) {
  static const std::map<uint32_t, const Method*> methods = [] {
    std::map<uint32_t, const Method*> all;
    for (const Method& method : Methods()) all[MethodKey(method)] = &method;
    FUZZ_CHECK(all.size() == Methods().size());
    return all;
  }();
  uint32_t key = 0;
  if (part->size() < sizeof(key)) return nullptr;
  for (const char c : part->substr(0, sizeof(key))) key = key << 8 | static_cast<uint8_t>(c);
  part->remove_prefix(sizeof(key));
  const auto found = methods.lower_bound(key | kKeyTopBit);
  return (found == methods.end() ? methods.begin() : found)->second;
}

void RunHandler(const Method& method, std::unique_ptr<google::protobuf::Message> request, ApiWorld& world) {
  FUZZ_CHECK(method.run != nullptr);  // a stream needs an entry in kCustomChecks of api_fuzz.cc
  // Shared by all inputs, because an Api starts threads. Never destroyed, so that they do not race with exit.
  static RecordingApi& recorder = *new RecordingApi;
  recorder.clock.Advance(absl::FromUnixMicros(world.now()) - recorder.clock.Read().wall);
  const std::unique_ptr<google::protobuf::Message> response(method.response->New());
  const auto ended = std::make_shared<std::promise<absl::Status>>();
  const std::string_view name = method.request->GetDescriptor()->name();
  // A broadcast read would wait for a timer, which OwnCall lacks.
  const absl::Duration patience = name == "ReadBroadcastRequest" ? absl::ZeroDuration() : absl::InfiniteDuration();
  method.run(recorder.api, *request, response.get(),
             *new OwnCall({}, patience, [ended](const absl::Status& status) { ended->set_value(status); }));
  const absl::Status status = ended->get_future().get();
  request.reset();  // the command must own its data
  if (std::optional<Command> command = std::exchange(recorder.posted, std::nullopt))
    return world.Post(*std::move(command));
  if (name == "CompactStorageRequest" || name == "GetStorageStatusRequest") {
    FUZZ_CHECK(absl::IsFailedPrecondition(status));  // this API has no files
    return;
  }
  if (!status.ok() && !absl::IsUnavailable(status)) CheckRefusal(status);
}

}  // namespace penstock::broker
