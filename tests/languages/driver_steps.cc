#include "tests/languages/driver_steps.h"

#include <map>

#include "absl/time/clock.h"
#include "common/mutex.h"
#include "common/status.h"
#include "tests/languages/driver_output.h"
#include "worker/json_handler.h"

namespace penstock::languages {
namespace {

class StepScript {
 public:
  StepScript(TaskContext& context, const StepEventSink& emit) : context_(context), emit_(emit) {}

  absl::StatusOr<Json> ExecuteAll(const Json& script) {
    Json values = Json::array();
    for (const Json& step : script) {
      const absl::StatusOr<Json> value = Execute(step);
      const std::string caught = step.value("catch", "");
      if (value.ok()) {
        if (value->is_object() && value->contains("file_id")) RememberFile(step, *value);
        values.push_back(*value);
      } else if (caught == "all") {
        values.push_back("caught");
      } else if (caught == "child_failed" && ChildFailureOf(value.status())) {
        values.push_back(std::string(value.status().message()));
      } else if (caught == "interrupted" && IsStepInterrupted(value.status())) {
        values.push_back("interrupted");
      } else {
        return value.status();
      }
    }
    return values;
  }

 private:
  void RememberFile(const Json& step, const Json& file) {
    MutexLock lock(mu_);
    files_[step.value("run", step.value("call", ""))] = file;
  }
  // Replaces the field `step` of a SOURCE with the file that this step has returned.
  Json ResolveSource(Json source) {
    MutexLock lock(mu_);
    if (source.contains("step")) source["file"] = files_.at(source.at("step").get<std::string>());
    return source;
  }
  NewTask ToChild(Json task) {
    if (task.contains("files")) {
      for (Json& source : task.at("files")) source = ResolveSource(source);
    }
    return ToNewTask(task);
  }
  absl::StatusOr<Json> RunAttach(const std::string& name, const Json& source) {
    const auto attach = [&] {
      emit_("step", name);
      return context_.Attach(source.at("name").get<std::string>(), ToFileSource(source));
    };
    ASSIGN_OR_RETURN(const File file, context_.Step(name, attach));
    return Json(file);
  }

  absl::StatusOr<Json> Execute(const Json& step) {
    if (step.contains("attach")) return RunAttach(step.value("run", ""), ResolveSource(step.at("attach")));
    if (step.contains("run")) return Run(step.value("run", ""), step);
    if (step.contains("call")) return context_.Call<Json>(step.value("call", ""), ToChild(step.at("task")));
    if (step.contains("map")) return Map(step.value("map", ""), step);
    if (step.contains("parallel")) return Parallel(step.at("parallel"));
    if (step.contains("patched")) {
      ASSIGN_OR_RETURN(const bool patched, context_.Patched(step.value("patched", "")));
      return ExecuteAll(step.value(patched ? "then" : "else", Json::array()));
    }
    if (step.contains("raise")) return absl::UnavailableError(step.value("raise", ""));
    if (step.contains("emit") || step.contains("report_cost")) {
      RETURN_IF_ERROR(step.contains("emit") ? context_.Emit(step.at("emit"))
                                            : ReportCosts(step.at("report_cost"), context_));
      return Json();
    }
    if (step.contains("sleep")) {
      RETURN_IF_ERROR(context_.Sleep(step.value("sleep", ""), ToDuration(step, "seconds", {})));
      return Json();
    }
    const SignalOptions options{step.value("name", ""), ToDuration(step, "timeout", absl::InfiniteDuration())};
    ASSIGN_OR_RETURN(const std::optional<Json> value, context_.WaitForSignal<Json>(step.value("signal", ""), options));
    return value.value_or("timed out");
  }

  absl::StatusOr<Json> Run(const std::string& name, const Json& step) {
    StepRunOptions options;
    options.max_attempts = step.value("max_attempts", 0);
    options.initial_backoff = options.max_backoff = ToDuration(step, "backoff", {});
    options.timeout = ToDuration(step, "timeout", options.timeout);
    options.named_costs = step.value("cost", options.named_costs);
    int failures = step.value("failures", INT32_MAX);
    return context_.Step(name, options, [&]() -> absl::StatusOr<Json> {
      for (const Json& value : step.value("emits", Json::array())) RETURN_IF_ERROR(context_.Emit(value));
      RETURN_IF_ERROR(ReportCosts(step.value("costs", Json::object()), context_));
      emit_("step", name);
      absl::SleepFor(ToDuration(step, "seconds", {}));
      if (!step.contains("error") || failures-- <= 0) return step.value("json", Json());
      const absl::Status error = absl::UnavailableError(step.value("error", ""));
      if (!step.contains("retry_after")) return error;
      return WithRetryAfter(error, ToDuration(step, "retry_after", {}), ToCoolScope(step));
    });
  }

  absl::StatusOr<Json> Map(const std::string& name, const Json& step) {
    const bool listed = step.contains("items");
    const size_t count = listed ? step.at("items").size() : step.at("count").get<size_t>();
    NewTask child = ToChild(step.at("task"));
    child.options.content_type = "application/json";
    size_t index = 0;
    const auto next = [&]() -> std::optional<NewTask> {
      if (index == count) return std::nullopt;
      child.payload = (listed ? step.at("items").at(index) : step.value("json", Json(index))).dump();
      ++index;
      return child;
    };
    ASSIGN_OR_RETURN(const MapResults results,
                     context_.Map(name, next, {.max_failures = step.value("max_failures", 0U)}));
    Json values = Json::array();
    RETURN_IF_ERROR(results.ForEach<Json>([&](const absl::StatusOr<Json>& result) {
      values.push_back(result.value_or("failed"));
      return absl::OkStatus();
    }));
    return values;
  }

  absl::StatusOr<Json> Parallel(const Json& scripts) {
    std::vector<Json> values(scripts.size());
    std::vector<std::function<absl::Status()>> branches;
    for (size_t i = 0; i < scripts.size(); ++i) {
      branches.emplace_back([&, i]() -> absl::Status {
        ASSIGN_OR_RETURN(values[i], ExecuteAll(scripts.at(i)));
        return absl::OkStatus();
      });
    }
    RETURN_IF_ERROR(context_.Parallel(branches));
    return Json(values);
  }

  TaskContext& context_;
  const StepEventSink& emit_;
  Mutex mu_;
  std::map<std::string, Json> files_ ABSL_GUARDED_BY(mu_);  // by the step that has returned them
};

}  // namespace

CoolScope ToCoolScope(const Json& order) {
  const std::string word = order.value("cool", "");
  if (word == "queue") return CoolScope::kQueue;
  if (word == "type") return CoolScope::kType;
  if (word == "group") return CoolScope::kGroup;
  if (word == "key") return CoolScope::kKey;
  return CoolScope::kTask;
}

Outcome RunStepScript(const Json& script, TaskContext& context, const StepEventSink& emit) {
  const absl::StatusOr<Json> values = StepScript(context, emit).ExecuteAll(script);
  return values.ok() ? Outcome::Done(values->dump(), "application/json") : Outcome::FromStatus(values.status());
}

}  // namespace penstock::languages
