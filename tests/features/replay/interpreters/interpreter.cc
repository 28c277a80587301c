// Executes random programs with the C++ library. See ../README.md.

#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <mutex>
#include <set>
#include <stop_token>
#include <thread>

#include "worker/json_handler.h"

namespace {

using Json = nlohmann::json;
using penstock::TaskContext;

struct EffectError : std::runtime_error {
  EffectError(int number, const std::string& message) : std::runtime_error(message), code(number) {}
  int code;
};
struct Declined : EffectError {
  using EffectError::EffectError;
};
struct Unavailable : EffectError {
  using EffectError::EffectError;
};

template <class Error>
void RegisterError() {
  penstock::RegisterStepException<Error>([](const Error& error) { return std::to_string(error.code); },
                                         [](const std::string& code) { return Error(std::stoi(code), ""); });
}

void ThrowIfError(const absl::Status& status) {
  if (!status.ok()) throw absl::BadStatusOrAccess(status);
}

class Runner {
 public:
  Json Ask(Json request, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    const int id = ++last_id_;
    request["id"] = id;
    Pending& pending = pending_[id];
    std::cout << request << std::endl;
    pending.answered.wait_for(lock, stop, std::chrono::hours(1), [&] { return !pending.response.is_null(); });
    Json response = std::move(pending.response);
    pending_.erase(id);
    if (response.is_null()) throw std::runtime_error("the request was cancelled");
    return response;
  }

  void ReadResponses() {
    for (std::string line; std::getline(std::cin, line);) {
      const Json response = Json::parse(line);
      const std::lock_guard lock(mutex_);
      const auto found = pending_.find(response.at("id").get<int>());
      if (found == pending_.end()) continue;
      found->second.response = response;
      found->second.answered.notify_one();
    }
  }

 private:
  struct Pending {
    Json response;
    std::condition_variable_any answered;
  };

  std::mutex mutex_;
  std::map<int, Pending> pending_;
  int last_id_ = 0;
};

Runner runner;

std::string Text(const Json& node, const char* field) { return node.at(field).get<std::string>(); }
absl::Duration Time(const Json& node) { return absl::Milliseconds(node.value("ms", 0)); }

// The steps of a node, with the scope and the trace at its start.
struct Steps {
  std::string task;
  std::string scope;
  std::string trace;

  std::string Name(const Json& node) const { return Text(node, "name") + scope; }
  std::string StoredName(const Json& node) const { return Text(node, node.contains("step") ? "step" : "name") + scope; }
  Json Effect(const Json& node, const std::string& suffix = "") const {
    return {{"ask", "effect"}, {"task", task}, {"step", Name(node) + suffix}, {"trace", trace}};
  }
  penstock::NewTask Child(const Json& node, const std::string& suffix = "") const {
    return {.type = "child", .payload = Effect(node, suffix).dump()};
  }

  std::string Entry(TaskContext& context, const Json& node) const {
    if (Text(node, "op") == "select") return Select(context, node);
    return Name(node) + "=" + Value(context, node) + ";";
  }

  std::string Value(TaskContext& context, const Json& node) const {
    const std::string op = Text(node, "op");
    if (op == "run") return Run(context, node);
    if (op == "map") return Map(context, node);
    if (op == "call") return context.Call<Json>(StoredName(node), Child(node)).value().get<std::string>();
    if (op == "signal") {
      const absl::Duration timeout = node.contains("ms") ? Time(node) : absl::InfiniteDuration();
      const auto value = context.WaitForSignal<Json>(StoredName(node), {Text(node, "signal"), timeout}).value();
      return value.value_or("timeout").get<std::string>();
    }
    if (op == "sleep") ThrowIfError(context.Sleep(StoredName(node), Time(node)));
    if (op == "defer") ThrowIfError(context.Defer(StoredName(node), Child(node)));
    return "";
  }

  std::string Run(TaskContext& context, const Json& node) const {
    const auto body = [&](const std::stop_token& stop) {
      const Json response = runner.Ask(Effect(node), stop);
      if (response.contains("value")) return Text(response, "value");
      const int code = response.at("code").get<int>();
      if (Text(response, "error") == "Declined") throw Declined(code, Text(response, "message"));
      throw Unavailable(code, Text(response, "message"));
    };
    if (node.contains("attempts") || node.contains("timeout")) {
      penstock::StepRunOptions options{.max_attempts = node.value("attempts", 0), .initial_backoff = Time(node)};
      if (node.contains("timeout")) options.timeout = absl::Milliseconds(node.at("timeout").get<int>());
      return context.Step(StoredName(node), options, body).value();
    }
    return context.Step(StoredName(node), [&] { return body(context.stop_token()); }).value();
  }

  std::string Map(TaskContext& context, const Json& node) const {
    const auto items = node.at("items").get<std::vector<std::string>>();
    const auto make_child = [&](const std::string& item) { return Child(node, "." + item); };
    const penstock::MapResults results = context.Map(StoredName(node), items, make_child).value();
    std::string pairs;
    size_t index = 0;
    ThrowIfError(results.ForEach<Json>([&](const absl::StatusOr<Json>& result) {
      if (result.ok() && index < items.size()) pairs += items[index++] + ":" + result->get<std::string>() + ",";
      return result.status();
    }));
    return pairs;
  }

  std::string Select(TaskContext& context, const Json& node) const {
    std::vector<penstock::SelectCase> cases;
    for (const Json& step : node.at("steps")) {
      const std::string op = Text(step, "op");
      if (op == "sleep") cases.push_back({Name(step), penstock::SelectCase::After{Time(step)}});
      if (op == "signal") cases.push_back({Name(step), penstock::SelectCase::OnSignal{Text(step, "signal")}});
      if (op == "call") cases.push_back({Name(step), Child(step)});
    }
    const penstock::SelectResult winner = context.Select(StoredName(node), cases).value();
    return winner.case_name + "=" + (winner.value.data.empty() ? "" : winner.As<Json>().value().get<std::string>()) +
           ";";
  }
};

struct Labelled {
  std::string label = {};
  std::string detail = {};
};

Labelled LabelOf(const std::exception_ptr& thrown) {
  try {
    std::rethrow_exception(thrown);
  } catch (const Declined& error) {
    return {"Declined:" + std::to_string(error.code), std::string(":") + error.what()};
  } catch (const Unavailable& error) {
    return {"Unavailable:" + std::to_string(error.code), std::string(":") + error.what()};
  } catch (const absl::BadStatusOrAccess& access) {
    if (penstock::ChildFailureOf(access.status())) return {"Child"};
    if (penstock::IsStepInterrupted(access.status())) return {"Interrupted"};
    return {absl::IsDeadlineExceeded(access.status()) ? "Timeout" : ""};
  } catch (...) {
    return {};
  }
}

class Interpreter {
 public:
  explicit Interpreter(TaskContext& context) : context_(context) {}

  void Block(const Json& block, const std::string& scope) {
    for (const Json& node : block) Node(node, scope);
  }
  const std::string& trace() const { return trace_; }

 private:
  void Node(const Json& node, const std::string& scope) {
    const std::string op = Text(node, "op");
    const Steps steps{context_.id().ToString(), scope, trace_};
    if (op == "if") {
      Block(node.at(trace_.find(Text(node, "contains")) != std::string::npos ? "then" : "else"), scope);
    } else if (op == "patched") {
      Block(node.at(context_.Patched(steps.Name(node)).value() ? "then" : "else"), scope);
    } else if (op == "forget") {
      trace_.clear();
    } else if (op == "loop") {
      for (int i = 0; i < node.at("times").get<int>(); ++i) Block(node.at("body"), scope + "." + std::to_string(i));
    } else if (op == "try") {
      Try(node, scope);
    } else if (op == "parallel") {
      Parallel(node, scope);
    } else if (op != "interrupt") {
      trace_ += steps.Entry(context_, node);
    } else if (scope == Text(node, "scope")) {
      runner.Ask({{"ask", "interrupt"}, {"task", steps.task}}, context_.stop_token());
      throw std::runtime_error("interrupted");
    }
  }

  std::exception_ptr ErrorOfBlock(const Json& node, const char* block, const std::string& scope) {
    try {
      Block(node.at(block), scope);
      return nullptr;
    } catch (...) {
      if (LabelOf(std::current_exception()).label.empty()) throw;
      return std::current_exception();
    }
  }

  void Try(const Json& node, const std::string& scope) {
    std::exception_ptr error = ErrorOfBlock(node, "body", scope);
    const Labelled caught = error ? LabelOf(error) : Labelled();
    if (node.at("labels").get<std::set<std::string>>().contains(caught.label)) {
      trace_ += "caught=" + caught.label + caught.detail + ";";
      const std::exception_ptr next = ErrorOfBlock(node, "catch", scope);
      if (next || !node.at("rethrow").get<bool>()) error = next;
    }
    Block(node.at("finally"), scope);
    if (error) std::rethrow_exception(error);
  }

  void Parallel(const Json& node, const std::string& scope) {
    std::vector<Interpreter> copies(node.at("branches").size(), *this);
    std::vector<std::function<absl::Status()>> branches;
    for (size_t i = 0; i < copies.size(); ++i) {
      branches.emplace_back([&, i] {
        copies[i].Block(node.at("branches").at(i), scope);
        return absl::OkStatus();
      });
    }
    ThrowIfError(context_.Parallel(branches));
    const size_t common = trace_.size();
    for (const Interpreter& copy : copies) trace_ += copy.trace_.substr(common);
  }

  TaskContext& context_;
  std::string trace_;
};

absl::StatusOr<Json> RunProgram(TaskContext& context, const Json&) {
  Interpreter interpreter(context);
  const Json response = runner.Ask({{"ask", "program"}, {"task", context.id().ToString()}}, context.stop_token());
  interpreter.Block(response.at("program"), "");
  return Json(interpreter.trace());
}

absl::StatusOr<Json> RunChild(TaskContext& context, const Json& effect) {
  const Json response = runner.Ask(effect, context.stop_token());
  if (response.contains("error")) return absl::FailedPreconditionError(Text(response, "message"));
  return response.at("value");
}

}  // namespace

int main() {
  RegisterError<Declined>();
  RegisterError<Unavailable>();
  penstock::Worker worker({.queues = {"replay"}, .concurrency = 256});
  penstock::RegisterJson(worker, "program", RunProgram);
  penstock::RegisterJson(worker, "child", RunChild);
  const std::jthread reader([] {
    runner.ReadResponses();
    std::_Exit(0);  // handlers may still wait for responses
  });
  ThrowIfError(worker.Run());
  std::_Exit(0);  // the reader is blocked
}
