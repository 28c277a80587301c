#include "tests/simulation/mixed/producer.h"

#include <memory>
#include <string>
#include <utility>

#include "broker/api/tasks/convert.h"
#include "tests/simulation/mixed/files.h"
#include "tests/simulation/mixed/specs.h"

namespace penstock::broker::mixed {
namespace {

constexpr char kSource[] = "source";

bool IsMessage(const v1::TaskSpec& spec) { return spec.queue() == kInbox && spec.type() == "plain"; }

void AddSignal(uint64_t value, v1::TaskSpec* spec) {
  spec->clear_unique_key();
  spec->mutable_unique_key()->set_key("u0");
  spec->mutable_signal()->set_name(kSignal);
  spec->mutable_signal()->set_data(std::to_string(value));
}

}  // namespace

void Producer::Tick() {
  if (context_.world.quiet()) {
    // A cursor never expires, and the store must end up empty. The delay outlasts every call in flight.
    return context_.After(15 * kSecond, [this] {
      context_.CallUntilAnswered(cursors::CursorCommand{Ticket(), cursors::Verb::kDelete, kOrders, kSource},
                                 [this](const Reply&) { finished_ = true; });
    });
  }
  context_.After(context_.random.About(300 * kMilli), [this] { Tick(); });
  context_.random.OneIn(5) ? ReadSource() : Enqueue(nullptr);
}

void Producer::ReadSource() {
  const cursors::CursorCommand get{Ticket(), cursors::Verb::kGet, kOrders, kSource};
  context_.Call(get, [this, acknowledged = context_.ledger.source_position](const Reply& reply) {
    if (!reply.status.ok() && !absl::IsNotFound(reply.status)) return;
    auto cursor = std::make_shared<cursors::Cursor>(cursors::Cursor{kOrders, kSource, 0, "0"});
    if (reply.status.ok()) *cursor = std::get<cursors::Page>(reply.value).items.at(0);
    const uint64_t position = std::stoull(cursor->value);
    context_.Expect(position >= acknowledged, "cursor", TaskId(), "the cursor has moved back");
    context_.Expect(position == cursor->task_count, "cursor", TaskId(), "a record was skipped or enqueued twice");
    cursor->value = std::to_string(position + 1);
    Enqueue(cursor);
  });
}

void Producer::Enqueue(const std::shared_ptr<cursors::Cursor>& cursor) {
  v1::EnqueueRequest request;
  SimRandom choice(context_.world.config().seed * 1'000 + context_.random.Below(variety_));
  *request.mutable_task() = DrawTask(choice);
  if (!IsMessage(request.task()) && !request.task().has_cache() && !request.task().has_workflow() && choice.OneIn(5)) {
    AddSignal(context_.world.NextNumber(), request.mutable_task());
  }
  if (request.task().has_signal() || !context_.random.OneIn(4)) return Send(request, cursor);
  UploadRandomFile(context_, {.ticket = {}, .queue = request.task().queue()}, "input",
                   [this, request, cursor](const std::optional<v1::TaskFile>& file) {
                     v1::EnqueueRequest with_file = request;
                     if (file) *with_file.mutable_task()->add_files() = *file;
                     Send(with_file, cursor);
                   });
}

void Producer::Send(const v1::EnqueueRequest& request, const std::shared_ptr<cursors::Cursor>& cursor) {
  EnqueueCommand command = ToCommand(request, ApiLimits(), context_.world.clock().truth()).value().command;
  command.cursor = cursor;
  // As the SQS endpoint sends a message.
  if (IsMessage(request.task())) {
    command.tasks[0].life_timeout = kMinute;
    command.tasks[0].follows_retention = true;
  }
  context_.Call(std::move(command), [this, cursor](const Reply& reply) {
    if (!reply.status.ok()) return;
    const auto& enqueued = std::get<EnqueueReply>(reply.value);
    context_.Saw(enqueued.results.at(0).task);
    if (enqueued.results.at(0).replaced) context_.Count("task replaced");
    for (const auto& lookup : enqueued.cache_lookups) context_.Count(lookup.cached ? "cache hit" : "cache miss");
    if (cursor == nullptr) return;
    context_.Count("cursor advanced");
    context_.ledger.source_position = std::max<uint64_t>(context_.ledger.source_position, std::stoull(cursor->value));
  });
}

}  // namespace penstock::broker::mixed
