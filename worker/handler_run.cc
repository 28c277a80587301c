#include "worker/handler_run.h"

#include <cxxabi.h>

#include <exception>
#include <optional>
#include <string>
#include <typeinfo>
#include <utility>

#include "fmt/format.h"
#include "worker/exception_message.h"
#include "worker/exception_types.h"
#include "worker/middleware_thread.h"

namespace penstock {
namespace {

// The failed attempt that the exception being handled makes of a task. REQUIRES: called from a catch block.
Outcome OutcomeOfThrown() {
  const std::type_info* const type = abi::__cxa_current_exception_type();
  const std::string name = type != nullptr ? internal::ReadableTypeName(*type) : "unknown exception";
  const std::exception_ptr thrown = std::current_exception();
  if (const absl::Status status = internal::ThrownStatus(thrown); !status.ok()) return Outcome::FromStatus(status);
  return Outcome::Retry({name, internal::ExceptionMessage(thrown), "", internal::ExceptionTypes(thrown)});
}

// Calls the handler. What it throws goes through.
std::vector<Outcome> CallHandler(const RawBatchHandler& handler, std::span<const RawBatchTask> tasks) {
  std::vector<Outcome> outcomes = handler(tasks);
  if (outcomes.size() == tasks.size()) return outcomes;
  return std::vector<Outcome>(
      tasks.size(),
      Outcome::Retry({"batch",
                      fmt::format("the batch handler returned {} outcomes for {} tasks; return one per task",
                                  outcomes.size(), tasks.size()),
                      ""}));
}

Outcome RejectIfOversized(const TaskContext& context, Outcome outcome) {
  if (outcome.result().size() <= context.result_bytes_max()) return outcome;
  return Outcome::Reject(ResultTooLarge(outcome.result().size(), context.result_bytes_max()));
}

// One call of a wrapped handler: down through the middleware of task after task, to the handler, and up again.
class WrappedCall {
 public:
  WrappedCall(const RawBatchHandler& handler, const std::vector<Middleware>& middleware,
              std::span<const RawBatchTask> tasks, MiddlewareThread& thread)
      : handler_(handler), middleware_(middleware), tasks_(tasks), thread_(thread), runs_(tasks.size()) {}

  std::vector<Outcome> Run() {
    thread_.Run([this] { Enter(0); });
    std::vector<Outcome> outcomes;
    outcomes.reserve(runs_.size());
    for (TaskRun& run : runs_) outcomes.push_back(*std::move(run.outcome));
    return outcomes;
  }

 private:
  struct TaskRun {
    bool called = false;  // its middleware let it through to the handler
    std::optional<Outcome> outcome;
  };

  // Brings task i, and within it all that follow, to the handler and back.
  void Enter(size_t i) {
    if (i == tasks_.size()) return Call();
    TaskRun& run = runs_[i];
    try {
      run.outcome = Through(0, i, tasks_[i].context, tasks_[i].payload);
    } catch (...) {
      run.outcome = OutcomeOfThrown();
    }
    // It ended in the middleware: the others still have to go.
    if (!run.called) Enter(i + 1);
  }

  Outcome Through(size_t layer, size_t i, TaskContext& context, std::string_view payload) {
    if (layer == middleware_.size()) return RejectIfOversized(context, Bottom(i, context, payload));
    const RawHandler next = [this, layer, i](TaskContext& next_context, std::string_view next_payload) {
      return Through(layer + 1, i, next_context, next_payload);
    };
    return middleware_[layer](context, payload, next);
  }

  Outcome Bottom(size_t i, TaskContext& context, std::string_view payload) {
    if (std::exchange(runs_[i].called, true)) {
      const RawBatchTask alone{context, payload};
      return std::move(CallOnHandlerThread({&alone, 1}).front());
    }
    const size_t place = let_through_.size();
    let_through_.push_back({context, payload});
    Enter(i + 1);
    if (thrown_) std::rethrow_exception(thrown_);
    return std::move(outcomes_[place]);
  }

  void Call() {
    if (let_through_.empty()) return;
    try {
      outcomes_ = CallOnHandlerThread(let_through_);
    } catch (...) {
      thrown_ = std::current_exception();
    }
  }

  std::vector<Outcome> CallOnHandlerThread(std::span<const RawBatchTask> tasks) {
    std::vector<Outcome> outcomes;
    std::exception_ptr thrown;
    thread_.RunOnCaller([&] {
      try {
        outcomes = CallHandler(handler_, tasks);
      } catch (...) {
        thrown = std::current_exception();
      }
    });
    if (thrown) std::rethrow_exception(thrown);
    return outcomes;
  }

  const RawBatchHandler& handler_;
  const std::vector<Middleware>& middleware_;
  const std::span<const RawBatchTask> tasks_;
  MiddlewareThread& thread_;
  std::vector<TaskRun> runs_;
  std::vector<RawBatchTask> let_through_;
  std::vector<Outcome> outcomes_;  // of those
  std::exception_ptr thrown_;      // instead of them
};

}  // namespace

Outcome RunHandler(const RawHandler& handler, TaskContext& context, std::string_view payload) {
  try {
    return handler(context, payload);
  } catch (...) {
    return OutcomeOfThrown();
  }
}

std::vector<Outcome> RunBatch(const RawBatchHandler& handler, std::span<const RawBatchTask> tasks) {
  try {
    return CallHandler(handler, tasks);
  } catch (...) {
    return std::vector<Outcome>(tasks.size(), OutcomeOfThrown());
  }
}

HandlerError ResultTooLarge(size_t bytes, size_t bytes_max) {
  return {"result too large",
          fmt::format("the result has {} bytes, but the broker accepts at most {}; use context.Attach for large files",
                      bytes, bytes_max)};
}

RawHandler WrapHandler(RawHandler handler, const std::vector<Middleware>& middleware) {
  if (middleware.empty()) return handler;
  RawHandler wrapped = [inner = std::move(handler)](TaskContext& context, std::string_view payload) {
    return RejectIfOversized(context, inner(context, payload));
  };
  for (auto layer = middleware.rbegin(); layer != middleware.rend(); ++layer) {
    wrapped = [outer = *layer, inner = std::move(wrapped)](TaskContext& context, std::string_view payload) {
      return outer(context, payload, inner);
    };
  }
  return wrapped;
}

RawBatchHandler WrapBatch(RawBatchHandler handler, std::vector<Middleware> middleware) {
  if (middleware.empty()) return handler;
  return [handler = std::move(handler), middleware = std::move(middleware)](std::span<const RawBatchTask> tasks) {
    thread_local MiddlewareThread thread;
    return WrappedCall(handler, middleware, tasks, thread).Run();
  };
}

}  // namespace penstock
