// The driver of the C++ library: does what the kit says, with the public headers alone. README.md has the protocol.

#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "client/client.h"
#include "client/typed/task_definition.h"
#include "common/mutex.h"
#include "penstock/v1/task.pb.h"
#include "tests/languages/driver_files.h"
#include "tests/languages/driver_json.h"
#include "tests/languages/driver_output.h"
#include "tests/languages/driver_steps.h"
#include "worker/health_server.h"
#include "worker/worker.h"

namespace penstock::languages {
namespace {

constexpr absl::Duration kTimeout = absl::Seconds(30);

Json Ok(Json value = Json::object()) { return {{"ok", std::move(value)}}; }
Json Error(const absl::Status& status) { return {{"error", ToJson(status)}}; }

Json Answer(const absl::Status& status) { return status.ok() ? Ok() : Error(status); }
template <class Value>
Json Answer(const absl::StatusOr<Value>& value) {
  return value.ok() ? Ok(ToJson(*value)) : Error(value.status());
}
// A list below a name, as the API's answers have it.
template <class Value>
Json Answer(const char* name, const absl::StatusOr<std::vector<Value>>& values) {
  if (!values.ok()) return Error(values.status());
  Json list = Json::array();
  for (const Value& value : *values) list.push_back(ToJson(value));
  return Ok(*name == '\0' ? list : Json{{name, list}});
}
Json Answer(const absl::StatusOr<TaskId>& id) {
  return id.ok() ? Ok({{"task_id", id->ToString()}}) : Error(id.status());
}
Json AnswerJson(const absl::StatusOr<Json>& value) { return value.ok() ? Ok(*value) : Error(value.status()); }
// A task that is not finished when its time is up is an error here.
Json AnswerWait(const absl::StatusOr<TaskInfo>& task) {
  if (task.ok() && !task->finished()) return Error(absl::DeadlineExceededError("the task is not finished"));
  return Answer(task);
}

AccessToken ToToken(const Json& request) {
  if (!request.contains("token_function")) return request.value("token", "");
  return [path = request.at("token_function").get<std::string>()]() -> absl::StatusOr<std::string> {
    std::ifstream file(path);
    std::string token;
    if (file >> token) return token;
    return absl::NotFoundError("no token");
  };
}

// Writes lines. Any thread.
class Output {
 public:
  void Write(const Json& line) {
    const std::string text = line.dump(-1, ' ', false, Json::error_handler_t::replace);
    MutexLock lock(mu_);
    std::cout << text << std::endl;
  }

 private:
  Mutex mu_;
};

// --- handlers ---

thread_local std::optional<std::string> current_tenant;

Outcome WithTenant(TaskContext& context, std::string_view payload, const RawHandler& next) {
  const std::optional<std::string> outer = std::exchange(current_tenant, context.headers().at("tenant"));
  Outcome outcome = next(context, payload);
  current_tenant = outer;
  return outcome;
}

const char* Word(CancelReason reason) {
  constexpr const char* kWords[] = {"none", "cancelled", "lease_lost", "timeout", "shutdown"};
  return kWords[static_cast<int>(reason)];
}

HandlerError ToHandlerError(const Json& order) {
  const Json error = order.value("error", Json::object());
  return {error.value("type", ""), error.value("message", ""), error.value("detail", "")};
}

Outcome ToOutcome(const Json& order) {
  const std::string outcome = order.value("outcome", "");
  if (outcome == "retry") {
    if (!order.contains("delay")) return Outcome::Retry(ToHandlerError(order));
    return Outcome::RetryAfter(ToDuration(order, "delay", {}), ToHandlerError(order), ToCoolScope(order));
  }
  if (outcome == "reject") return Outcome::Reject(ToHandlerError(order));
  if (outcome == "snooze") return Outcome::Snooze(ToDuration(order, "delay", {}), ToCoolScope(order));
  if (outcome == "raise") throw std::runtime_error(ToHandlerError(order).message);
  if (outcome != "done") throw std::invalid_argument("no such outcome: " + outcome);
  std::string result;
  std::string content_type;
  ToContent(order, "result", &result, &content_type);
  return Outcome::Done(std::move(result), order.value("content_type", content_type));
}

// The orders for handlers that run, or for one with a batch; each is carried out on its handler's thread.
class Mail {
 public:
  void Put(Json order) {
    MutexLock lock(mu_);
    orders_.push_back(std::move(order));
    changed_.Signal();
  }
  Json Take() {
    MutexLock lock(mu_);
    while (orders_.empty()) changed_.Wait(mu_);
    Json order = std::move(orders_.front());
    orders_.erase(orders_.begin());
    return order;
  }

 private:
  Mutex mu_;
  CondVar changed_;
  std::vector<Json> orders_ ABSL_GUARDED_BY(mu_);
};

// All handlers of all workers. Any thread.
class Runs {
 public:
  explicit Runs(Output* output) : output_(output) {}

  // Tells the kit of the tasks, and does with them what it says.
  std::vector<Outcome> Run(const std::string& worker, std::span<const RawBatchTask> tasks, bool batch) {
    const auto mail = std::make_shared<Mail>();
    const int first = Begin(mail, static_cast<int>(tasks.size()));
    Json runs = Json::array();
    for (const RawBatchTask& task : tasks) {
      Json run = ToJson(task.context, task.payload);
      run["run"] = first + static_cast<int>(runs.size());
      run["worker"] = worker;
      if (task.context.headers().contains("tenant")) run["tenant"] = task.context.headers().at("tenant");
      runs.push_back(std::move(run));
    }
    Json event = batch ? Json{{"worker", worker}, {"runs", runs}} : runs.front();
    event["event"] = batch ? "batch" : "run";
    if (current_tenant) event["tenant"] = *current_tenant;
    output_->Write(event);
    // Only now: an event about a run comes after the run's own.
    std::vector<std::unique_ptr<std::stop_callback<std::function<void()>>>> callbacks;
    for (size_t i = 0; i < tasks.size(); ++i) {
      const TaskContext& context = tasks[i].context;
      const int run = first + static_cast<int>(i);
      callbacks.push_back(
          std::make_unique<std::stop_callback<std::function<void()>>>(context.stop_token(), [this, run, &context] {
            output_->Write({{"event", "cancelled"}, {"run", run}, {"reason", Word(context.cancel_reason())}});
          }));
    }
    std::vector<std::optional<Outcome>> ended(tasks.size());
    std::vector<RunFiles> files(tasks.size());
    for (size_t left = tasks.size(); left > 0;) {
      const Json order = mail->Take();
      if (order.is_null()) return std::vector<Outcome>(tasks.size(), Outcome::Release());
      const auto place = static_cast<size_t>(order.at("run").get<int>() - first);
      const bool about_files = order.at("do") == "read_file" || order.at("do") == "attach";
      const absl::Status status = about_files ? absl::OkStatus() : Obey(order, tasks[place].context);
      Json answer = about_files ? AnswerJson(files[place].Obey(order, tasks[place].context)) : Answer(status);
      answer["id"] = order.at("id");
      output_->Write(answer);
      if (!status.ok() || order.at("do") != "end") continue;
      if (!std::exchange(ended[place], Finish(order, tasks[place].context, files[place]))) --left;
    }
    std::vector<Outcome> outcomes;
    outcomes.reserve(ended.size());
    for (std::optional<Outcome>& outcome : ended) outcomes.push_back(*std::move(outcome));
    return outcomes;
  }

  // False: no such handler waits for orders.
  bool Put(const Json& order) {
    MutexLock lock(mu_);
    const auto run = runs_.find(order.at("run").get<int>());
    if (run == runs_.end()) return false;
    if (const std::shared_ptr<Mail> mail = run->second.lock()) {
      mail->Put(order);
      return true;
    }
    runs_.erase(run);
    return false;
  }

  // Lets all return.
  void End() {
    MutexLock lock(mu_);
    for (const auto& [number, run] : runs_) {
      if (const std::shared_ptr<Mail> mail = run.lock()) mail->Put(nullptr);
    }
  }

 private:
  int Begin(const std::shared_ptr<Mail>& mail, int count) {
    MutexLock lock(mu_);
    const int first = next_;
    for (; next_ < first + count; ++next_) runs_[next_] = mail;
    return first;
  }

  Outcome Finish(const Json& order, TaskContext& context, const RunFiles& files) {
    if (order.contains("returns_file")) return files.Return(order.at("returns_file").get<std::string>());
    if (order.value("outcome", "") != "steps") return ToOutcome(order);
    return RunStepScript(order.at("steps"), context, [&](const char* event, const std::string& step) {
      output_->Write(
          {{"event", event}, {"run", order.at("run")}, {"task_id", context.id().ToString()}, {"step", step}});
    });
  }

  static absl::Status Obey(const Json& order, TaskContext& context) {
    const std::string what = order.at("do");
    if (what == "progress") {
      context.Progress(order.value("percent", 0.0), order.value("text", ""));
    } else if (what == "log") {
      context.Log(order.value("text", ""));
    } else if (what == "checkpoint") {
      return context.SaveCheckpoint(ToBytes(order, "checkpoint"));
    } else if (what == "follow_up") {
      return context.Enqueue(ToNewTask(order.at("task")));
    } else if (what == "emit") {
      return EmitValues(order, context);
    } else if (what == "report_cost") {
      return ReportCosts(order.at("costs"), context);
    } else if (what == "block") {
      absl::SleepFor(ToDuration(order, "seconds", {}));
    } else {
      for (NewTask& task : ToNewTasks(order.value("enqueue", Json::array()))) {
        const absl::Status status = context.Enqueue(std::move(task));
        if (!status.ok()) return status;
      }
    }
    return absl::OkStatus();
  }

  Output* const output_;
  Mutex mu_;
  int next_ ABSL_GUARDED_BY(mu_) = 1;
  std::map<int, std::weak_ptr<Mail>> runs_ ABSL_GUARDED_BY(mu_);
};

// --- workers ---

WorkerOptions ToWorkerOptions(const Json& request) {
  WorkerOptions options;
  options.broker = request.value("endpoint", options.broker);
  options.ca_file = request.value("tls_ca", "");
  options.token = ToToken(request);
  options.token_file = request.value("token_file", "");
  options.name = request.value("name", "");
  options.queues = request.at("queues").get<std::vector<std::string>>();
  options.labels = request.value("labels", std::map<std::string, std::string>());
  options.release = request.value("release", options.release);
  if (request.contains("retiring")) options.retiring = request.at("retiring").get<bool>();
  options.concurrency = request.value("concurrency", options.concurrency);
  options.prefetch = request.value("prefetch", options.prefetch);
  options.max_stuck = request.value("max_stuck", options.max_stuck);
  options.lease = ToDuration(request, "lease", options.lease);
  options.drain_grace = ToDuration(request, "drain_grace", options.drain_grace);
  return options;
}

void RegisterType(const std::string& name, const Json& type, Runs* runs, Worker* worker) {
  const int max_concurrency = type.value("max_concurrency", 0);
  if (type.contains("batch")) {
    worker->RegisterRawBatch(type.at("type"),
                             [=](std::span<const RawBatchTask> tasks) { return runs->Run(name, tasks, true); },
                             {.max_size = type.at("batch"),
                              .max_wait = ToDuration(type, "batch_wait", absl::Milliseconds(10)),
                              .max_concurrency = max_concurrency});
    return;
  }
  const auto handler = [=](TaskContext& context, std::string_view payload) {
    if (type.contains("first_follow_up")) {
      const absl::Status status = context.Enqueue(ToNewTask(type.at("first_follow_up")));
      if (!status.ok()) return Outcome::FromStatus(status);
    }
    const RawBatchTask task{context, payload};
    return runs->Run(name, {&task, 1}, false).front();
  };
  if (type.value("takes", "") == "TaskFilter") {
    worker->Register<v1::TaskFilter, void>(
        type.at("type"), [=](TaskContext& context, const v1::TaskFilter&) { return handler(context, ""); },
        {.max_concurrency = max_concurrency});
    return;
  }
  worker->RegisterRaw(type.at("type"), handler, {.max_concurrency = max_concurrency});
}

// A worker, and who tells when it ends by itself.
class RunningWorker {
 public:
  RunningWorker(const Json& request, Runs* runs, Output* output)
      : name_(request.at("worker")), worker_(ToWorkerOptions(request)), output_(output) {
    for (const Json& type : request.at("types")) RegisterType(name_, type, runs, &worker_);
    if (request.value("tenant_middleware", false)) worker_.Use(WithTenant);
  }
  ~RunningWorker() { Stop(); }

  absl::Status Start(const std::string& health_address) {
    if (!health_address.empty()) {
      auto server = HealthServer::Start(worker_, health_address);
      if (!server.ok()) return server.status();
      health_server_ = *std::move(server);
    }
    const absl::Status status = worker_.Start();
    if (status.ok()) watcher_ = std::thread([this] { Watch(); });
    return status;
  }
  absl::Status StopAndRun() {
    worker_.Stop();
    return worker_.Run();
  }
  bool connected() const { return worker_.health().connected; }
  std::string metrics() const { return worker_.metrics(); }
  void Drain() { worker_.Drain(); }
  void Stop() {
    {
      MutexLock lock(mu_);
      stopping_ = true;
    }
    worker_.Stop();
    if (watcher_.joinable()) watcher_.join();
  }

 private:
  void Watch() {
    const absl::Status status = worker_.Wait();
    {
      MutexLock lock(mu_);
      if (stopping_) return;
    }
    worker_.Stop();
    Json event = status.ok() ? Json::object() : Error(status);
    event["event"] = "stopped";
    event["worker"] = name_;
    output_->Write(event);
  }

  const std::string name_;
  Worker worker_;
  std::unique_ptr<HealthServer> health_server_;
  Output* const output_;
  std::thread watcher_;
  Mutex mu_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
};

// --- calls of the client that block ---

TaskId IdOf(const Json& request) { return TaskId::Parse(request.at("task_id").get<std::string>()).value_or(TaskId()); }

// The calls that take a uid get the text as it is, unless it is an ID.
template <class Function>
auto WithIdOrUid(const Json& request, Function call) {
  const std::string text = request.at("task_id");
  return text.size() == 36 ? call(text) : call(IdOf(request));
}

bool ByKey(const Json& request) { return !request.contains("task_id"); }
std::string QueueOf(const Json& request) { return request.value("queue", ""); }
std::string KeyOf(const Json& request) { return request.value("unique_key", ""); }

Json EnqueueOrSpool(Client& client, const Json& request) {
  const auto sent = client.EnqueueOrSpool(ToNewTask(request.at("task")));
  if (!sent.ok()) return Error(sent.status());
  const std::optional<EnqueueResult>& result = *sent;
  return result ? Ok(ToJson(*result)) : Ok({{"spooled", true}});
}

Json Fetch(Client& client, const Json& request) {
  const auto fetched = client.Fetch(ToNewTask(request.at("task")), ToDuration(request, "timeout", kTimeout));
  const bool failed = absl::IsAborted(fetched.status()) || absl::IsCancelled(fetched.status());
  return failed ? Error(absl::FailedPreconditionError(fetched.status().message())) : Answer(fetched);
}

Json EnqueueAll(Client& client, const Json& request) {
  const bool listed = request.contains("tasks");
  const size_t count = listed ? request.at("tasks").size() : request.at("count").get<size_t>();
  size_t index = 0;
  const EnqueueAllResult result = client.EnqueueAll([&]() -> std::optional<NewTask> {
    if (index == count) return std::nullopt;
    ++index;
    return ToNewTask(listed ? request.at("tasks").at(index - 1) : request.at("task"));
  });
  Json answer = {{"task_ids", Json::array()}};
  for (const EnqueueResult& stored : result.stored) answer["task_ids"].push_back(stored.id.ToString());
  if (!result.ok()) answer["error"] = ToJson(result.status);
  return Ok(answer);
}

Json WaitAll(Client& client, const Json& request) {
  const auto results = client.WaitAll<std::string>(request.at("task_ids").get<std::vector<std::string>>(),
                                                   ToDuration(request, "timeout", kTimeout));
  if (!results.ok()) return Error(results.status());
  Json list = Json::array();
  for (const absl::StatusOr<std::string>& result : *results) {
    const absl::Status& status = result.status();
    const bool failed = absl::IsAborted(status) || absl::IsCancelled(status);
    list.push_back(result.ok() ? Json{{"result", absl::Base64Escape(*result)}}
                               : Error(failed ? absl::FailedPreconditionError(status.message()) : status));
  }
  return Ok(list);
}

Json InvalidateCache(Client& client, const Json& request) {
  if (request.value("all", false)) return Answer(client.ClearCache(request.value("queue", "")));
  const absl::StatusOr<bool> found = request.contains("task")
                                         ? client.InvalidateCacheFor(ToNewTask(request.at("task")))
                                         : client.InvalidateCache(request.value("queue", ""), request.value("key", ""));
  return found.ok() ? Ok({{"found", *found}}) : Error(found.status());
}

Json Define(const Json& request) {
  NewTask task = ToNewTask(request.at("task"));
  try {
    const TaskDefinition<std::string> definition(task.queue, task.type, task.options);
    return Ok();
  } catch (const std::invalid_argument& error) {
    return Error(absl::InvalidArgumentError(error.what()));
  }
}

Json CancelWhere(Client& client, const Json& request) {
  const Json filter = {{"queue", request.at("queue")}, {request.at("field").get<std::string>(), request.at("value")}};
  return Answer(client.Bulk().Start({.action = BulkAction::kCancel, .filter = ToTaskFilter(filter)}));
}

using Call = std::function<Json(Client&, const Json&)>;

const std::map<std::string, Call>& TaskCalls() {
  static const std::map<std::string, Call> calls = {
      {"get",
       [](Client& c, const Json& r) {
         const bool payload = r.value("include_payload", false);
         if (ByKey(r)) return Answer(c.GetTaskByKey(QueueOf(r), KeyOf(r), payload));
         return Answer(WithIdOrUid(r, [&](const auto& task) { return c.GetTask(task, payload); }));
       }},
      {"wait",
       [](Client& c, const Json& r) {
         return AnswerWait(c.WaitTaskByKey(QueueOf(r), KeyOf(r), ToDuration(r, "timeout", kTimeout)));
       }},
      {"call",
       [](Client& c, const Json& r) {
         const absl::StatusOr<std::string> response = c.Call(r.at("method").get<std::string>(), r.at("request").dump());
         return response.ok() ? Ok(Json::parse(*response)) : Error(response.status());
       }},
      {"cancel",
       [](Client& c, const Json& r) {
         const std::string reason = r.value("reason", "");
         const absl::StatusOr<bool> cancelled =
             ByKey(r) ? c.CancelTaskByKey(QueueOf(r), KeyOf(r), reason)
                      : WithIdOrUid(r, [&](const auto& task) { return c.CancelTask(task, reason); });
         return cancelled.ok() ? Ok({{"cancelled", *cancelled}}) : Error(cancelled.status());
       }},
      {"retry", [](Client& c, const Json& r) { return Answer(c.RetryTask(IdOf(r))); }},
      {"delete",
       [](Client& c, const Json& r) {
         const DeleteTaskOptions options{.dry_run = r.value("dry_run", false)};
         return Answer(ByKey(r) ? c.DeleteTasksByKey(QueueOf(r), KeyOf(r), options)
                                : c.DeleteTaskById(IdOf(r), options));
       }},
      {"rerun", [](Client& c, const Json& r) { return Answer(c.RerunTask(IdOf(r))); }},
      {"update",
       [](Client& c, const Json& r) {
         TaskChange change = ToTaskChange(r.value("change", Json::object()));
         if (r.contains("release")) change.release = r.at("release").get<std::string>();
         if (r.contains("revision")) change.revision = r.at("revision").get<uint32_t>();
         const absl::StatusOr<ChangedTask> changed = c.UpdateTask(IdOf(r), change);
         return changed.ok() ? Ok({{"revision", changed->revision}}) : Error(changed.status());
       }},
      {"explain",
       [](Client& c, const Json& r) {
         return Answer(ByKey(r) ? c.ExplainTaskByKey(QueueOf(r), KeyOf(r)) : c.ExplainTask(IdOf(r)));
       }},
      {"list",
       [](Client& c, const Json& r) {
         return Answer(c.ListTasks(ToTaskFilter(r.at("filter")), r.value("page_size", 100), r.value("page_token", "")));
       }},
      {"log",
       [](Client& c, const Json& r) { return Answer(c.ListTaskLogLines(IdOf(r), r.value("after_position", 0))); }},
      {"signal",
       [](Client& c, const Json& r) {
         SignalTarget target = UniqueKeyHolder{r.value("queue", ""), r.value("unique_key", "")};
         if (r.contains("task_id")) target = IdOf(r);
         StepValue value;
         ToContent(r, "payload", &value.data, &value.content_type);
         return Answer(c.SignalTask(target, r.value("name", ""), value).status());
       }},
      {"workflow.get",
       [](Client& c, const Json& r) {
         return Answer(r.value("include_values", false) ? c.GetWorkflowWithValues(IdOf(r), r.value("step", ""))
                                                        : c.GetWorkflow(IdOf(r)));
       }},
      {"workflow.retry",
       [](Client& c, const Json& r) { return Answer(c.RetryWorkflow(IdOf(r), r.value("from_step", ""))); }},
      {"stream_link",
       [](Client& c, const Json& r) {
         const absl::StatusOr<std::string> url = c.StreamLink(IdOf(r), ToDuration(r, "lifetime", absl::Hours(24)));
         return url.ok() ? Ok({{"url", *url}}) : Error(url.status());
       }},
      {"download", [](Client& c, const Json& r) { return AnswerJson(DownloadFile(c, r)); }},
      {"file_link", [](Client& c, const Json& r) { return AnswerJson(CreateFileLink(c, r)); }},
      {"enqueue_all", EnqueueAll},
      {"wait_all", WaitAll},
      {"enqueue_or_spool", EnqueueOrSpool},
      {"spool.status", [](Client& c, const Json&) { return Answer(c.GetSpoolStatus()); }},
      {"spool.flush",
       [](Client& c, const Json& r) { return Answer(c.FlushSpool(ToDuration(r, "timeout", kTimeout))); }},
      {"fetch", Fetch},
      {"cache.invalidate", InvalidateCache},
      {"bulk.start", [](Client& c, const Json& r) { return Answer(c.Bulk().Start(ToBulkJobSpec(r.at("spec")))); }},
      {"bulk.cancel_where", CancelWhere},
      {"bulk.get", [](Client& c, const Json& r) { return Answer(c.Bulk().Get(r.at("job_id"))); }},
      {"bulk.list", [](Client& c, const Json&) { return Answer("jobs", c.Bulk().List()); }},
      {"bulk.stop", [](Client& c, const Json& r) { return Answer(c.Bulk().Stop(r.at("job_id"))); }},
      {"bulk.wait",
       [](Client& c, const Json& r) {
         return Answer(c.Bulk().Wait(r.at("job_id"), ToDuration(r, "timeout", kTimeout)));
       }},
  };
  return calls;
}

const std::map<std::string, Call>& AdminCalls() {
  static const std::map<std::string, Call> calls = {
      {"queue.create",
       [](Client& c, const Json& r) {
         return Answer(c.Queues().Create(r.at("queue"), ToQueueSettings(r.value("settings", Json::object()))));
       }},
      {"queue.upsert",
       [](Client& c, const Json& r) {
         return Answer(c.Queues().Upsert(r.at("queue"), ToQueueSettings(r.value("settings", Json::object()))));
       }},
      {"queue.update",
       [](Client& c, const Json& r) {
         return Answer(c.Queues().Update(r.at("queue"), ToQueueSettings(r.at("settings"))));
       }},
      {"queue.get", [](Client& c, const Json& r) { return Answer(c.Queues().Get(r.at("queue"))); }},
      {"queue.list", [](Client& c, const Json&) { return Answer("queues", c.Queues().List()); }},
      {"queue.pause",
       [](Client& c, const Json& r) {
         return Answer(c.Queues().Pause(r.at("queue"), ToQueuePart(r.value("part", Json::object())),
                                        ToDuration(r, "duration", absl::InfiniteDuration())));
       }},
      {"queue.resume",
       [](Client& c, const Json& r) {
         return Answer(c.Queues().Resume(r.at("queue"), ToQueuePart(r.value("part", Json::object()))));
       }},
      {"queue.drain", [](Client& c, const Json& r) { return Answer(c.Queues().Drain(r.at("queue"))); }},
      {"queue.purge",
       [](Client& c, const Json& r) {
         const absl::StatusOr<uint64_t> purged = c.Queues().Purge(r.at("queue"));
         return purged.ok() ? Ok({{"purged", *purged}}) : Error(purged.status());
       }},
      {"queue.delete",
       [](Client& c, const Json& r) { return Answer(c.Queues().Delete(r.at("queue"), r.value("force", false))); }},
      {"schedule.create",
       [](Client& c, const Json& r) { return Answer(c.Schedules().Create(ToNewSchedule(r.at("schedule")))); }},
      {"schedule.upsert",
       [](Client& c, const Json& r) { return Answer(c.Schedules().Upsert(ToNewSchedule(r.at("schedule")))); }},
      {"schedule.update",
       [](Client& c, const Json& r) {
         return Answer(c.Schedules().Update(r.at("name"), ToScheduleChange(r.at("schedule"))));
       }},
      {"schedule.get", [](Client& c, const Json& r) { return Answer(c.Schedules().Get(r.at("name"))); }},
      {"schedule.list", [](Client& c, const Json&) { return Answer("schedules", c.Schedules().List()); }},
      {"schedule.pause", [](Client& c, const Json& r) { return Answer(c.Schedules().Pause(r.at("name"))); }},
      {"schedule.resume", [](Client& c, const Json& r) { return Answer(c.Schedules().Resume(r.at("name"))); }},
      {"schedule.run", [](Client& c, const Json& r) { return Answer(c.Schedules().RunNow(r.at("name"))); }},
      {"schedule.delete", [](Client& c, const Json& r) { return Answer(c.Schedules().Delete(r.at("name"))); }},
      {"schedule.preview",
       [](Client& c, const Json& r) {
         return Answer("tick_times", c.Schedules().Preview(ToScheduleTimes(r.at("times")), r.value("count", 10)));
       }},
      {"throttle.create",
       [](Client& c, const Json& r) { return Answer(c.Throttles().Create(ToNewThrottle(r.at("throttle")))); }},
      {"throttle.upsert",
       [](Client& c, const Json& r) { return Answer(c.Throttles().Upsert(ToNewThrottle(r.at("throttle")))); }},
      {"throttle.update",
       [](Client& c, const Json& r) {
         return Answer(c.Throttles().Update(r.at("name"), ToThrottleChange(r.at("throttle"))));
       }},
      {"throttle.get", [](Client& c, const Json& r) { return Answer(c.Throttles().Get(r.at("name"))); }},
      {"throttle.list", [](Client& c, const Json&) { return Answer("throttles", c.Throttles().List()); }},
      {"throttle.delete", [](Client& c, const Json& r) { return Answer(c.Throttles().Delete(r.at("name"))); }},
  };
  return calls;
}

// --- requests ---

// Threads that end by themselves. The destructor waits for them.
class Threads {
 public:
  ~Threads() {
    MutexLock lock(mu_);
    while (running_ > 0) changed_.Wait(mu_);
  }
  void Start(std::function<void()> work) {
    {
      MutexLock lock(mu_);
      ++running_;
    }
    std::thread([this, work = std::move(work)] {
      work();
      MutexLock lock(mu_);
      --running_;
      changed_.SignalAll();
    }).detach();
  }

 private:
  Mutex mu_;
  CondVar changed_;
  int running_ ABSL_GUARDED_BY(mu_) = 0;
};

class Driver {
 public:
  // Carries out what comes, until the input ends.
  void Run() {
    std::string line;
    while (std::getline(std::cin, line)) Take(Json::parse(line));
    runs_.End();
    std::map<int, Watch> watches;
    std::map<std::string, std::shared_ptr<RunningWorker>> workers;
    std::map<std::string, std::shared_ptr<Client>> clients;
    {
      MutexLock lock(mu_);
      watches.swap(watches_);
      workers.swap(workers_);
      clients.swap(clients_);
    }
    watches.clear();
    workers.clear();
  }

 private:
  struct Watch {
    std::string client;
    std::shared_ptr<void> handle;
  };

  void Take(const Json& request) {
    const std::string what = request.at("do");
    if (request.contains("run")) {
      if (!runs_.Put(request)) Reply(request, Error(absl::NotFoundError("no handler waits for orders about this run")));
    } else if ((what == "enqueue" || what == "enqueue_many") && HasFiles(request)) {
      threads_.Start([this, what, request] { Guard(request, [&] { BeginCall(what, request); }); });  // it blocks
    } else if (what == "enqueue" || what == "enqueue_many" || (what == "wait" && !ByKey(request))) {
      Guard(request, [&] { BeginCall(what, request); });
    } else {
      // In a thread of its own: answers come in any order, and a call that waits keeps nobody.
      threads_.Start([this, what, request] { Guard(request, [&] { Reply(request, Do(what, request)); }); });
    }
  }

  void Guard(const Json& request, const std::function<void()>& work) {
    try {
      work();
    } catch (const std::exception& error) {
      Reply(request, Error(absl::InternalError(std::string("the driver cannot do this: ") + error.what())));
    }
  }

  void Reply(const Json& request, Json answer) {
    answer["id"] = request.at("id");
    output_.Write(answer);
  }

  std::shared_ptr<Client> ClientOf(const Json& request) {
    MutexLock lock(mu_);
    return clients_.at(request.at("client"));
  }

  // Calls without a thread that waits, unless there are files to upload.
  void BeginCall(const std::string& what, const Json& request) {
    const std::shared_ptr<Client> client = ClientOf(request);
    const absl::Duration timeout = ToDuration(request, "timeout", absl::ZeroDuration());
    if (what == "wait") {
      const auto reply = [this, request](const absl::StatusOr<TaskInfo>& task) { Reply(request, AnswerWait(task)); };
      WithIdOrUid(request, [&](const auto& id) {
        client->WaitAsync(id, timeout == absl::ZeroDuration() ? kTimeout : timeout, reply);
      });
    } else if (what == "enqueue") {
      NewTask task = ToNewTask(request.at("task"));
      task.options.timeout = timeout;
      if (HasFiles(request)) return Reply(request, Answer(client->Enqueue(std::move(task))));
      client->EnqueueAsync(std::move(task), [this, request](const absl::StatusOr<EnqueueResult>& result) {
        Reply(request, Answer(result));
      });
    } else {
      std::vector<NewTask> tasks = ToNewTasks(request.at("tasks"));
      if (!tasks.empty()) tasks.front().options.timeout = timeout;
      if (HasFiles(request)) return Reply(request, Answer("", client->EnqueueMany(std::move(tasks))));
      client->EnqueueManyAsync(std::move(tasks),
                               [this, request](const absl::StatusOr<std::vector<EnqueueResult>>& results) {
                                 Reply(request, Answer("", results));
                               });
    }
  }

  Json Do(const std::string& what, Json request) {
    // The library has no variants of these calls that take a key.
    static const std::set<std::string> kNeedId = {"watch", "retry",        "rerun",         "update",
                                                  "log",   "workflow.get", "workflow.retry"};
    if (kNeedId.contains(what) && ByKey(request)) {
      const absl::StatusOr<TaskId> id = ClientOf(request)->FindTaskByKey(QueueOf(request), KeyOf(request));
      if (!id.ok() && what == "watch") {
        output_.Write({{"event", "watched"}, {"of", request.at("id")}, {"error", ToJson(id.status())}});
        return Ok();
      }
      if (!id.ok()) return Error(id.status());
      request["task_id"] = id->ToString();
    }
    if (what == "open") return Open(request);
    if (what == "define") return Define(request);
    if (what == "close") return Close(request);
    if (what == "work") return Work(request);
    if (what == "drain" || what == "stop") return End(what, request);
    if (what == "health") return Health(request);
    if (what == "metrics") return Metrics(request);
    if (what == "watch") return BeginWatch(request);
    if (what == "stream") return BeginStream(request);
    if (what == "subscribe") return Subscribe(request);
    if (what == "unwatch") return Unwatch(request);
    for (const auto* calls : {&TaskCalls(), &AdminCalls()}) {
      if (const auto call = calls->find(what); call != calls->end()) return call->second(*ClientOf(request), request);
    }
    return Error(absl::UnimplementedError("this driver has no " + what));
  }

  Json Open(const Json& request) {
    ClientOptions options;
    options.broker = request.value("endpoint", options.broker);
    options.ca_file = request.value("tls_ca", "");
    options.token = ToToken(request);
    options.token_file = request.value("token_file", "");
    options.timeout = ToDuration(request, "timeout", options.timeout);
    options.spool_dir = request.value("spool_dir", "");
    options.spool_max_bytes = request.value("spool_max_bytes", options.spool_max_bytes);
    options.spool_timeout = ToDuration(request, "spool_timeout", options.spool_timeout);
    if (request.value("fail_fast", false)) options.when_unavailable = WhenUnavailable::kFailFast;
    absl::StatusOr<std::unique_ptr<Client>> client = Client::Connect(options);
    if (!client.ok()) return Error(client.status());
    MutexLock lock(mu_);
    clients_[request.at("client")] = *std::move(client);
    return Ok();
  }

  Json Close(const Json& request) {
    const std::string name = request.at("client");
    std::vector<std::shared_ptr<void>> watches;
    std::shared_ptr<Client> client;
    {
      MutexLock lock(mu_);
      for (auto& [id, watch] : watches_) {
        if (watch.client == name) watches.push_back(std::move(watch.handle));
      }
      std::erase_if(watches_, [&](const auto& watch) { return watch.second.client == name; });
      client = std::move(clients_.at(name));
      clients_.erase(name);
    }
    watches.clear();
    client.reset();
    return Ok();
  }

  Json Work(const Json& request) {
    const auto worker = std::make_shared<RunningWorker>(request, &runs_, &output_);
    const absl::Status status =
        request.value("stop_first", false) ? worker->StopAndRun() : worker->Start(request.value("health_address", ""));
    if (!status.ok()) return Error(status);
    MutexLock lock(mu_);
    workers_[request.at("worker")] = worker;
    return Ok();
  }

  Json Health(const Json& request) {
    MutexLock lock(mu_);
    return Ok({{"connected", workers_.at(request.at("worker"))->connected()}});
  }

  Json Metrics(const Json& request) {
    MutexLock lock(mu_);
    return Ok({{"text", workers_.at(request.at("worker"))->metrics()}});
  }

  Json End(const std::string& what, const Json& request) {
    std::shared_ptr<RunningWorker> worker;
    {
      MutexLock lock(mu_);
      worker = workers_.at(request.at("worker"));
      if (what == "stop") workers_.erase(request.at("worker"));
    }
    if (what == "stop") {
      worker->Stop();
    } else {
      worker->Drain();
    }
    return Ok();
  }

  Json BeginWatch(const Json& request) {
    const int id = request.at("id");
    const auto changed = [this, id](const absl::StatusOr<TaskInfo>& task) {
      Json event = task.ok() ? Json{{"task", ToJson(*task)}} : Error(task.status());
      event["event"] = "watched";
      event["of"] = id;
      output_.Write(event);
    };
    Keep(request, WithIdOrUid(request, [&](const auto& task) { return ClientOf(request)->Watch(task, changed); }));
    return Ok();
  }

  Json BeginStream(const Json& request) {
    const auto follow = [this, request, id = IdOf(request), client = ClientOf(request)](const std::stop_token& stop) {
      FollowStream(*client, id, request, stop, [this](const Json& event) { output_.Write(event); });
    };
    Keep(request, std::make_shared<std::jthread>(follow));
    return Ok();
  }

  Json Subscribe(const Json& request) {
    const int id = request.at("id");
    const auto told = [this, id](const absl::StatusOr<SubscriptionUpdate>& update) {
      Json event = update.ok() ? Json{{"tasks", Json::array()}, {"gap", update->gap}} : Error(update.status());
      if (update.ok()) {
        for (const FinishedTask& task : update->tasks) event["tasks"].push_back(ToJson(task));
      }
      event["event"] = "told";
      event["of"] = id;
      output_.Write(event);
    };
    Keep(request, ClientOf(request)->Subscribe(request.at("queue"), ToSubscribeOptions(request), told));
    return Ok();
  }

  void Keep(const Json& request, std::shared_ptr<void> handle) {
    MutexLock lock(mu_);
    watches_[request.at("id")] = {request.at("client"), std::move(handle)};
  }

  Json Unwatch(const Json& request) {
    Watch watch;
    {
      MutexLock lock(mu_);
      watch = std::move(watches_.at(request.at("of")));
      watches_.erase(request.at("of").get<int>());
    }
    watch.handle.reset();  // waits for a call under way
    return Ok();
  }

  Output output_;
  Runs runs_{&output_};
  Mutex mu_;
  std::map<std::string, std::shared_ptr<Client>> clients_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, std::shared_ptr<RunningWorker>> workers_ ABSL_GUARDED_BY(mu_);
  std::map<int, Watch> watches_ ABSL_GUARDED_BY(mu_);
  Threads threads_;  // the first to end
};

}  // namespace
}  // namespace penstock::languages

int main() {
  penstock::languages::Driver().Run();
  return 0;
}
