#include "tests/simulation/mixed/context.h"

#include "broker/engine/door.h"
#include "fmt/format.h"

namespace penstock::broker::mixed {

void Context::Call(Command command, std::function<void(const Reply&)> done) {
  world.Call(std::move(command), 200, 3 * kSecond,
             [this, done = std::move(done)](const absl::Status& status, const Reply* reply) {
               if (absl::IsInternal(status) || absl::IsDataLoss(status)) world.OnProblem("error", status.ToString());
               if (done == nullptr || world.drained()) return;
               reply != nullptr ? done(*reply) : done({Ticket(), status, {}});
             });
}

void Context::CallUntilAnswered(const Command& command, const std::function<void(const Reply&)>& done) {
  Call(command, [this, command, done](const Reply& reply) {
    if (PhaseOf(reply.status) != histcheck::Phase::kUnknown && !IsMailboxFull(reply.status)) return done(reply);
    After(200 * kMilli, [this, command, done] { CallUntilAnswered(command, done); });
  });
}

void Context::After(Span delay, std::function<void()> action) {
  world.loop().After(delay, [this, action = std::move(action)] {
    if (!world.drained()) action();
  });
}

void Context::Expect(bool holds, const char* rule, TaskId task, std::string_view problem) {
  if (holds) return;
  world.OnProblem(rule, fmt::format("at {} ms, task {}: {}", world.loop().now() / kMilli, task.ToString(), problem));
}

void Context::Saw(TaskId task) {
  ledger.tasks.insert(task);
  recent_tasks.push_back(task);
  if (recent_tasks.size() > 6) recent_tasks.erase(recent_tasks.begin());
}

}  // namespace penstock::broker::mixed
