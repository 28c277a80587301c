#include "tests/reliability/fuzz/api_world.h"

#include <string>
#include <type_traits>
#include <variant>

#include "broker/api/admin/convert_queue.h"
#include "broker/api/admin/convert_schedule.h"
#include "broker/api/admin/convert_throttle.h"
#include "broker/api/workers/convert_worker.h"
#include "common/status_details.h"
#include "tests/reliability/fuzz/fuzz_input.h"

namespace penstock::broker {
namespace {

const ApiLimits kWorldLimits;
constexpr int kPages = 3;

// What a broker may answer to a request that has passed its checks.
void CheckAnswer(const absl::Status& status) {
  FUZZ_CHECK(!absl::IsInternal(status) && !absl::IsUnknown(status) && !absl::IsDataLoss(status));
}

}  // namespace

void CheckRefusal(const absl::Status& status) {
  FUZZ_CHECK(absl::IsInvalidArgument(status) && !status.message().empty());
  FUZZ_CHECK(!FieldOf(status).empty());
}

CoreDriver& ApiWorld::driver() {
  if (driver_ == nullptr) {
    CoreOptions options;
    options.checkpoint_bytes = 4'000;  // often
    driver_ = std::make_unique<CoreDriver>(options);
  }
  return *driver_;
}

ScriptEdge& ApiWorld::edge() {
  if (edge_ == nullptr) {
    edge_ = std::make_shared<ScriptEdge>(driver(), driver().options().partition,
                                         [this](Command command) { Hear(driver().Step(std::move(command))); });
    edge_->Enter();
  }
  return *edge_;
}

void ApiWorld::Post(Command command) {
  // As in Work, small fencing tokens select a task that the worker has received.
  const auto use_lease = [this](auto* step_call) {
    if (step_call == nullptr) return;
    const std::optional<FencingToken> token = step_call->token;
    if (!token || token->value() >= lent_.size()) return;
    step_call->task = lent_[token->value()].task;
    step_call->token = lent_[token->value()].token;
  };
  use_lease(std::get_if<ApplyStepCommand>(&command));
  use_lease(std::get_if<OpenCallbackCommand>(&command));
  use_lease(std::get_if<costs::ReportCommand>(&command));
  use_lease(std::get_if<GetStepsCommand>(&command));
  use_lease(std::get_if<ListChildrenCommand>(&command));
  if (auto* emit = std::get_if<output::EmitCommand>(&command)) {
    for (output::Batch& batch : emit->batches) use_lease(&batch);
  }
  if (auto* report = std::get_if<pull::ReportCommand>(&command)) {
    for (pull::Extension& extension : report->extensions) use_lease(&extension);
    if (report->input != nullptr) {
      for (TaskOutcome& outcome : report->input->outcomes) use_lease(&outcome);
    }
  }
  std::visit(
      [&](auto& named) {
        if constexpr (requires { named.ticket; }) named.ticket = driver().NewTicket();
      },
      command);
  Hear(driver().Step(std::move(command)));
}

void ApiWorld::Hear(Effects effects) {
  for (const SessionMessage& message : effects.session_messages) {
    for (const Delivery& delivery : message.deliveries) {
      fuzz::Touch(delivery.spec);
      lent_.push_back({delivery.task, delivery.token});
    }
  }
  for (Reply& reply : effects.replies) {
    CheckAnswer(reply.status);
    if (const auto* poll = std::get_if<pull::PollReply>(&reply.value)) {
      for (const pull::LeasedTask& task : poll->tasks) {
        fuzz::Touch(task.delivery.spec);
        lent_.push_back({task.delivery.task, task.delivery.token});
      }
    }
    if (edge_ == nullptr || !edge_->Hear(&reply)) Show(reply);
  }
}

// As the services do.
void ApiWorld::Show(const Reply& reply) const {
  if (!reply.status.ok()) return;
  std::visit(
      [&](const auto& value) {
        using Value = std::decay_t<decltype(value)>;
        if constexpr (std::is_same_v<Value, ExplainReply>) {
          v1::ExplainTaskResponse out;
          ToProto(value, &out);
        } else if constexpr (std::is_same_v<Value, QueueReply>) {
          v1::Queue out;
          ToProto(value.queue, Rates(), now(), &out);
        } else if constexpr (std::is_same_v<Value, StatusReply>) {
          v1::GetStatusResponse out;
          for (const QueueView& queue : value.queues) ToProto(queue, Rates(), now(), out.add_queues());
          for (const WorkerView& worker : value.workers) ToProto(worker, out.add_workers());
        } else if constexpr (std::is_same_v<Value, ScheduleReply>) {
          if (value.schedule.definition == nullptr) return;  // it was deleted, or run
          v1::Schedule out;
          ToProto(value.schedule, ScheduleDetail::kAll, &out);
        } else if constexpr (std::is_same_v<Value, ThrottleReply>) {
          v1::Throttle out;
          ToProto(value.throttle, &out);
        }
      },
      reply.value);
}

void ApiWorld::ReadTask(TaskId task,
                        const std::function<void(const TaskSnapshot& snapshot, TaskReader* reader)>& read) {
  GetTaskCommand command;
  command.task = task;
  edge().Ask(command, 0, [&](Reply reply) {
    const auto* answer = std::get_if<TaskReply>(&reply.value);
    if (answer == nullptr) return;
    const absl::Status status =
        edge().Read([&](std::unique_ptr<TaskReader> reader) { read(answer->snapshot, reader.get()); });
    FUZZ_CHECK(status.ok());
  });
}

void ApiWorld::List(TaskListing listing) {
  // Whoever forges a token knows what stands in it.
  listing.from.filter = listing.filter->hash();
  bool more = true;
  for (int pages = 0; more && pages < kPages; ++pages) {
    more = false;
    edge().Search(*listing.filter, listing.from, listing.page_size, [&](const absl::StatusOr<TaskPage>& page) {
      if (!page.ok()) return CheckAnswer(page.status());
      FUZZ_CHECK(page->tasks.size() <= listing.page_size);
      more = !page->at_end;
      listing.from = page->next;
    });
  }
}

void ApiWorld::StartJob(BulkOrder order) {
  edge().StartJob(std::move(order), [](const absl::StatusOr<v1::BulkJob>& job) { CheckAnswer(job.status()); });
  edge().RunJobs();
}

void ApiWorld::Work(const std::shared_ptr<v1::WorkRequest>& request) {
  const auto name_lent_task = [&](auto& parts) {
    for (auto& part : parts) {
      if (part.fencing_token() >= lent_.size()) continue;
      const Lent& lent = lent_[part.fencing_token()];
      part.set_task_id(lent.task.ToString());
      part.set_fencing_token(lent.token.value());
    }
  };
  name_lent_task(*request->mutable_starts());
  name_lent_task(*request->mutable_outcomes());
  name_lent_task(*request->mutable_progress_reports());
  name_lent_task(*request->mutable_log_reports());
  if (request->has_hello()) {
    name_lent_task(*request->mutable_hello()->mutable_held_tasks());
    auto opened = ToCommand(request->hello(), kWorldLimits);
    if (!opened.ok()) return CheckRefusal(opened.status());
    if (!stream_.empty()) Post(SessionBroken{stream_});
    stream_ = driver().NewTicket();
    opened->command.stream = stream_;
    if (!opened->command.resume) opened->command.session_id = "session";
    Post(std::move(opened->command));
    if (!HasInput(*request)) return;
  }
  if (stream_.empty()) return;  // refused: the first request has a hello
  auto work = ToInput(request, request->ByteSizeLong(), kWorldLimits, now());
  if (!work.ok()) return CheckRefusal(work.status());
  work->input.stream = stream_;
  Post(std::move(work->input));
}

void ApiWorld::Wait(uint8_t how) {
  // Not until the core rests: a schedule may have a tick for each second that has passed.
  constexpr int kSteps = 5;
  if (how >= 128) driver().MoveWallClock((how - 192) * 57 * kDay);
  Hear(driver().Advance(how < 128 ? how * kSecond : 0, kSteps));
}

void ApiWorld::CheckState() {
  if (driver_ == nullptr) return;
  FUZZ_CHECK(driver_->core().DebugState() == driver_->RecoveredState());
  FUZZ_CHECK(driver_->Recount().empty());
}

}  // namespace penstock::broker
