#include "tests/simulation/scenario/script_edge.h"

#include <utility>
#include <variant>

#include "absl/time/time.h"

namespace penstock::broker {

ScriptEdge::ScriptEdge(CoreDriver& driver, uint8_t partition, std::function<void(Command)> run)
    : driver_(driver), partition_(partition), run_(std::move(run)), core_(BulkCore::Options()) {}

Now ScriptEdge::Clock() const {
  return {absl::FromUnixMicros(driver_.now().wall), absl::Microseconds(driver_.now().elapsed)};
}

void ScriptEdge::Enter() { core_.Enter(Clock(), BulkCore::ReadJobs(driver_.store(), partition_, ApiLimits())); }

bool ScriptEdge::Hear(Reply* reply) {
  const auto found = asked_.find(reply->ticket);
  if (found == asked_.end()) return false;
  const auto done = std::move(found->second);
  asked_.erase(found);
  done(std::move(*reply));
  return true;
}

void ScriptEdge::Search(const TaskFilter& filter, const PageToken& from, uint32_t page_size, TaskWalk::Done done) {
  TaskWalk::Start(shared_from_this(), std::make_shared<const TaskFilter>(filter), from, page_size, std::move(done));
}

void ScriptEdge::Rerun(TaskId task, RequestId request, std::function<void(absl::StatusOr<TaskId>)> done) {
  static const ApiLimits limits;
  broker::Rerun(shared_from_this(), limits, task, request, std::nullopt, std::move(done));
}

void ScriptEdge::StartJob(BulkOrder order, BulkCore::Done done) {
  Told([&](const Now& now, BulkEffects* effects) { core_.Start(now, std::move(order), std::move(done), effects); });
}

void ScriptEdge::StopJob(const std::string& id, BulkCore::Done done) {
  Told([&](const Now&, BulkEffects* effects) { core_.End(id, std::move(done), effects); });
}

void ScriptEdge::RunJobs() {
  for (bool more = true; more;) {
    Told([&](const Now& now, BulkEffects* effects) {
      core_.Step(now, effects);
      more = !effects->empty();
    });
  }
}

template <class Tell>
void ScriptEdge::Told(Tell tell) {
  BulkEffects effects;
  tell(Clock(), &effects);
  Do(std::move(effects));
}

void ScriptEdge::Do(BulkEffects effects) {
  for (BulkPost& post : effects.posts) {
    Ask(std::move(post.command), post.bytes, [this, heard = std::move(post.heard)](Reply reply) {
      Told([&](const Now& now, BulkEffects* more) { heard(now, std::move(reply), more); });
    });
  }
  static const ApiLimits limits;
  for (const BulkRerun& rerun : effects.reruns) RerunTasks(shared_from_this(), limits, rerun.page, rerun.heard);
  for (BulkLook& look : effects.looks) {
    FindTasks(shared_from_this(), look.request,
              [heard = std::move(look.heard)](absl::StatusOr<TaskPage> page) { heard(std::move(page)); });
  }
  for (BulkCheck& check : effects.checks) {
    const absl::Status read =
        Read([&](std::unique_ptr<TaskReader> reader) { check.heard(ReadFates(*check.inquiry, reader.get())); });
    if (!read.ok()) check.heard(read);
  }
  if (effects.await_room != nullptr) effects.await_room();
  for (const BulkAnswer& answer : effects.answers) {
    for (const BulkCore::Done& done : answer.waiting) done(answer.answer);
  }
}

void ScriptEdge::Ask(Command command, size_t /*bytes*/, std::function<void(Reply)> done) {
  const Ticket ticket = driver_.NewTicket();
  std::visit(
      [&](auto& named) {
        if constexpr (requires { named.ticket; }) named.ticket = ticket;
      },
      command);
  asked_[ticket] = std::move(done);
  run_(std::move(command));
}

absl::Status ScriptEdge::Read(std::function<void(std::unique_ptr<TaskReader>)> read) {
  read(std::make_unique<TaskReader>(driver_.store().Snapshot(), partition_,
                                    ReadingTime(driver_.now().wall, driver_.wall_offset())));
  return absl::OkStatus();
}

}  // namespace penstock::broker
