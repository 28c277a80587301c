#include "broker/api/outbound/admit.h"

#include <memory>
#include <string>
#include <utility>

#include "broker/api/access/guard.h"
#include "broker/api/outbound/memory.h"
#include "broker/api/own_call.h"
#include "common/protobuf_compat.h"
#include "fmt/format.h"
#include "penstock/v1/output_service.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::outbound {
namespace {

// A result that the store keeps for less than this stays in memory while its response waits.
constexpr Span kSafeRetention = 10 * kMinute;

v1::Task* WatchedTask(google::protobuf::Message* message) {
  if (auto* wait = MessageAs<v1::WaitTaskResponse>(message)) return wait->mutable_task();
  if (auto* stream = MessageAs<v1::StreamOutputResponse>(message)) {
    return stream->has_task() ? stream->mutable_task() : nullptr;
  }
  auto* const watch = MessageAs<v1::WatchTaskResponse>(message);
  return watch == nullptr ? nullptr : watch->mutable_task();
}

// The caller was allowed to see the result when it was first read.
void ReloadResult(Api& api, const Caller& caller, v1::Task* task, size_t size, const OwnCall::Done& done) {
  const auto messages = std::make_shared<std::pair<v1::GetTaskRequest, v1::GetTaskResponse>>();
  messages->first.set_task_id(task->task_id());
  const auto on_read = [messages, task, size, done](const absl::Status& status) {
    if (!status.ok() && !absl::IsNotFound(status)) return done(status);
    task->set_result(std::move(*messages->second.mutable_task()->mutable_result()));
    if (task->result().size() == size) return done(absl::OkStatus());
    done(absl::NotFoundError(
        fmt::format("task {} completed, but its result was deleted while the response waited for memory; read "
                    "responses faster, or raise the result retention or limits.memory",
                    task->task_id())));
  };
  const Caller self = {.address = caller.address, .via = caller.via, .vouched = true, .passed_on = caller.passed_on};
  Run(MethodFor(messages->first), api, messages->first, &messages->second,
      *new OwnCall(self, absl::InfiniteDuration(), on_read));
}

void WaitWithoutResult(Api& api, const Caller& caller, v1::Task* task, size_t bytes, const Budget::Granted& done) {
  std::string result = std::move(*task->mutable_result());
  const size_t size = result.size();
  const auto retained = ExpiresSoon(api, *task) ? MemoryOf(api).results->Retain(std::move(result)) : nullptr;
  const auto on_room = [&api, caller, task, bytes, size, retained,
                        done](const absl::StatusOr<std::shared_ptr<Reservation>>& room) {
    if (!room.ok()) return done(room);
    const auto send = [room, bytes, done](const absl::Status& status) {
      if (!status.ok()) return done(status);
      (*room)->StartSending(bytes);
      done(room);
    };
    if (retained == nullptr) return ReloadResult(api, caller, task, size, send);
    task->set_result(*retained);
    send(absl::OkStatus());
  };
  BudgetOf(api, caller).Reserve(RecipientOf(caller), bytes, on_room);
}

}  // namespace

bool ExpiresSoon(const Api& api, const v1::Task& task) {
  return task.forget_time().seconds() * kSecond < api.context.WallNow() + kSafeRetention;
}

void AdmitMessage(Api& api, const Caller& caller, google::protobuf::Message* message, const Budget::Granted& done) {
  const size_t bytes = message->ByteSizeLong();
  if (bytes <= kUncountedBytes) return done(std::shared_ptr<Reservation>());
  Budget& budget = BudgetOf(api, caller);
  v1::Task* const task = WatchedTask(message);
  // A follower cannot read entries again, but the reader loses nothing by reconnecting.
  if (task == nullptr && MessageAs<v1::StreamOutputResponse>(message) != nullptr && budget.overdrawn()) {
    return done(absl::UnavailableError("too many responses are waiting for slow clients; reconnect"));
  }
  if (task == nullptr || task->result().empty()) {
    // A forwarded stream stalls with its client, which must not count against the broker in between.
    return done(caller.passed_on ? nullptr : budget.Charge(RecipientOf(caller), bytes));
  }
  const std::shared_ptr<Reservation> reservation = budget.TryReserve(RecipientOf(caller), bytes);
  if (reservation == nullptr) return WaitWithoutResult(api, caller, task, bytes, done);
  reservation->StartSending(bytes);
  done(reservation);
}

}  // namespace penstock::broker::outbound
