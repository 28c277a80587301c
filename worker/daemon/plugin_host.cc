#include "worker/daemon/plugin_host.h"

#include <dlfcn.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "common/logging.h"
#include "common/mutex.h"
#include "common/names.h"
#include "common/status.h"
#include "common/text.h"
#include "common/version.h"
#include "fmt/format.h"
#include "worker/daemon/file_directories.h"
#include "worker/daemon/task_json.h"
#include "worker/plugin.h"

namespace penstock {
namespace {

penstock_text Text(std::string_view text) { return {text.data(), text.size()}; }
std::string String(penstock_text text) { return text.size == 0 ? std::string() : std::string(text.data, text.size); }

constexpr double kSecondsMax = 365.0 * 86'400;
absl::Duration Seconds(double seconds) {
  if (!(seconds > 0)) return absl::ZeroDuration();  // NaN too
  return absl::Seconds(std::min(seconds, kSecondsMax));
}

// The return code of an ABI function.
int LogUnlessOk(TaskContext& context, std::string_view what, const absl::Status& status) {
  if (!status.ok()) context.Log(fmt::format("{}: {}", what, ToStd(status.message())));
  return status.ok() ? 0 : 1;
}

CoolScope ToScope(int32_t scope) {
  static_assert(static_cast<int>(CoolScope::kKey) == PENSTOCK_COOL_KEY, "the ABI's numbers are ours");
  return scope >= 0 && scope <= PENSTOCK_COOL_KEY ? static_cast<CoolScope>(scope) : CoolScope::kTask;
}

absl::Status Enqueue(TaskContext& context, const std::string& queue, const std::string& type, std::string payload,
                     const std::string& options_json) {
  ASSIGN_OR_RETURN(v1::TaskSpec task, ParseTaskOptions(options_json, queue, type));
  task.set_payload(std::move(payload));
  return context.EnqueueSpec(std::move(task));
}

// The task files of one run of a plug-in. Texts stay valid as long as this object. Not thread-safe.
class PluginFiles {
 public:
  explicit PluginFiles(TaskContext& context)
      : context_(context), directories_(context), error_(directories_.Create()) {}

  // These two return the code of their ABI function.
  int InputPath(const std::string& name, penstock_text* path) {
    if (error_.ok() && !paths_.contains(name)) error_ = Download(name);
    if (error_.ok()) *path = Text(paths_.at(name));
    return error_.ok() ? 0 : 1;
  }
  int OutputDirectory(penstock_text* path) const {
    if (error_.ok()) *path = Text(directories_.output());
    return error_.ok() ? 0 : 1;
  }

  // Attaches the outputs of a successful run. Returns the run's first error.
  absl::Status Finish(bool succeeded) {
    if (!error_.ok() || !succeeded) return error_;
    return Annotate(directories_.AttachOutputs(), "output directory");
  }

 private:
  absl::Status Download(const std::string& name) {
    for (const File& file : context_.files()) {
      if (file.name != name) continue;
      ASSIGN_OR_RETURN(std::string path, directories_.Download(file));
      paths_.emplace(name, std::move(path));
      return absl::OkStatus();
    }
    return absl::NotFoundError(fmt::format("the task has no input file '{}'; attach it when you enqueue", name));
  }

  TaskContext& context_;
  FileDirectories directories_;
  absl::Status error_;
  std::map<std::string, std::string> paths_;  // of the downloaded inputs
};

// One run of a handler: what it is given, and what it tells. Stays where it is while the handler runs.
class Call {
 public:
  Call(TaskContext& context, std::string_view payload);
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  const penstock_task* task() const { return &task_; }
  const penstock_run* functions() const { return &functions_; }
  // What came of it; after the handler.
  Outcome End();

 private:
  static Call& Of(penstock_run_context* context) { return *reinterpret_cast<Call*>(context); }
  void Tell(Outcome told) {
    MutexLock lock(mu_);
    if (!outcome_) outcome_ = std::move(told);
  }

  PluginFiles& Files() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if (files_ == nullptr) files_ = std::make_unique<PluginFiles>(context_);
    return *files_;
  }

  TaskContext& context_;
  const std::string id_;
  std::vector<penstock_header> headers_;
  std::vector<penstock_text> file_names_;
  penstock_task task_ = {};
  penstock_run functions_ = {};
  Mutex mu_;                                             // the functions may be called from any thread
  std::optional<Outcome> outcome_ ABSL_GUARDED_BY(mu_);  // the first that was told counts
  CoolScope cool_ ABSL_GUARDED_BY(mu_) = CoolScope::kTask;
  std::unique_ptr<PluginFiles> files_ ABSL_GUARDED_BY(mu_);  // null until the handler asks for a path
};

Call::Call(TaskContext& context, std::string_view payload) : context_(context), id_(context.id().ToString()) {
  for (const auto& [key, value] : context.headers()) headers_.push_back({Text(key), Text(value)});
  task_.struct_size = sizeof(task_);
  task_.attempt = context.attempt();
  task_.max_attempts = context.max_attempts();
  task_.header_count = static_cast<uint32_t>(headers_.size());
  task_.headers = headers_.data();
  task_.id = Text(id_);
  task_.queue = Text(context.queue());
  task_.type = Text(context.type());
  task_.payload = Text(payload);
  task_.content_type = Text(context.content_type());
  task_.fencing_token = context.fencing_token();
  task_.deadline_unix_micros =
      context.deadline() == absl::InfiniteFuture() ? 0 : absl::ToUnixMicros(context.deadline());
  task_.checkpoint = Text(context.checkpoint());
  task_.key = Text(context.key());
  task_.group = Text(context.group());
  for (const File& file : context.files()) file_names_.push_back(Text(file.name));
  task_.file_count = file_names_.size();
  task_.file_names = file_names_.data();

  functions_.struct_size = sizeof(functions_);
  functions_.context = reinterpret_cast<penstock_run_context*>(this);
  functions_.progress = [](penstock_run_context* run, double percent, penstock_text text) {
    const double clamped = percent >= 0 ? std::min(percent, 100.0) : 0;
    Of(run).context_.Progress(clamped, String(text).substr(0, 1 << 10));
  };
  functions_.log = [](penstock_run_context* run, penstock_text line) { Of(run).context_.Log(String(line)); };
  functions_.is_cancelled = [](penstock_run_context* run) { return Of(run).context_.cancelled() ? 1 : 0; };
  functions_.done = [](penstock_run_context* run, penstock_text result, penstock_text content_type) {
    Of(run).Tell(Outcome::Done(String(result), String(content_type)));
  };
  functions_.retry = [](penstock_run_context* run, penstock_text type, penstock_text message) {
    Of(run).Tell(Outcome::Retry({String(type), String(message), ""}));
  };
  functions_.retry_after = [](penstock_run_context* run, double seconds, penstock_text type, penstock_text message) {
    Of(run).Tell(Outcome::RetryAfter(Seconds(seconds), {String(type), String(message), ""}));
  };
  functions_.snooze = [](penstock_run_context* run, double seconds) {
    Of(run).Tell(Outcome::Snooze(Seconds(seconds)));
  };
  functions_.reject = [](penstock_run_context* run, penstock_text type, penstock_text message) {
    Of(run).Tell(Outcome::Reject({String(type), String(message), ""}));
  };
  functions_.save_checkpoint = [](penstock_run_context* run, penstock_text checkpoint) {
    return LogUnlessOk(Of(run).context_, "checkpoint not saved", Of(run).context_.SaveCheckpoint(String(checkpoint)));
  };
  functions_.enqueue = [](penstock_run_context* run, penstock_text queue, penstock_text type, penstock_text bytes,
                          penstock_text options_json) {
    const absl::Status enqueued =
        Enqueue(Of(run).context_, String(queue), String(type), String(bytes), String(options_json));
    return LogUnlessOk(Of(run).context_, "not enqueued", enqueued);
  };
  functions_.cool = [](penstock_run_context* run, int32_t scope) {
    Call& call = Of(run);
    MutexLock lock(call.mu_);
    call.cool_ = ToScope(scope);
  };
  functions_.emit = [](penstock_run_context* run, penstock_text text) {
    return LogUnlessOk(Of(run).context_, "not emitted", Of(run).context_.Emit(String(text)));
  };
  functions_.emit_json = [](penstock_run_context* run, penstock_text json) {
    return LogUnlessOk(Of(run).context_, "not emitted", Of(run).context_.EmitJson(String(json)));
  };
  functions_.report_cost = [](penstock_run_context* run, penstock_text unit, int64_t amount) {
    return LogUnlessOk(Of(run).context_, "cost not reported", Of(run).context_.ReportCost(String(unit), amount));
  };
  functions_.input_path = [](penstock_run_context* run, penstock_text name, penstock_text* path) {
    Call& call = Of(run);
    MutexLock lock(call.mu_);
    return call.Files().InputPath(String(name), path);
  };
  functions_.output_dir = [](penstock_run_context* run, penstock_text* path) {
    Call& call = Of(run);
    MutexLock lock(call.mu_);
    return call.Files().OutputDirectory(path);
  };
}

Outcome Call::End() {
  MutexLock lock(mu_);
  if (files_ != nullptr) {
    const absl::Status status = files_->Finish(outcome_ && outcome_->kind() == Outcome::Kind::kDone);
    if (!status.ok()) return context_.cancelled() ? Outcome::Cancelled() : Outcome::FromStatus(status);
  }
  if (outcome_ && outcome_->result().size() > context_.result_bytes_max()) {
    return Outcome::Reject(
        {"result too large",
         fmt::format("the result has {} bytes, but the broker accepts at most {}; write large output "
                     "to a file in the run's output directory (output_dir)",
                     outcome_->result().size(), context_.result_bytes_max()),
         ""});
  }
  if (!outcome_) return Outcome::Retry({"no outcome", "the plug-in's handler returned without an outcome", ""});
  if (outcome_->kind() == Outcome::Kind::kSnooze) return Outcome::Snooze(outcome_->delay(), cool_);
  if (outcome_->kind() == Outcome::Kind::kRetry && outcome_->delay() >= absl::ZeroDuration()) {
    return Outcome::RetryAfter(outcome_->delay(), outcome_->error(), cool_);
  }
  return *std::move(outcome_);
}

std::vector<Outcome> RunPluginBatch(penstock_batch_handler handler, void* user_data,
                                    std::span<const RawBatchTask> batch) {
  std::deque<Call> calls;
  std::vector<const penstock_task*> tasks;
  std::vector<const penstock_run*> runs;
  for (const RawBatchTask& task : batch) {
    Call& call = calls.emplace_back(task.context, task.payload);
    tasks.push_back(call.task());
    runs.push_back(call.functions());
  }
  handler(user_data, tasks.data(), runs.data(), batch.size());
  std::vector<Outcome> outcomes;
  for (Call& call : calls) outcomes.push_back(call.End());
  return outcomes;
}

// What a plug-in says while it is loaded.
struct Loading {
  // Registers a handler of a type with a worker.
  using Register = std::function<void(const std::string& type, HandlerOptions options, Worker* worker)>;
  std::vector<std::pair<std::string, Register>> handlers;
  std::string error;

  static int Add(penstock_host_context* context, penstock_text type, Register handler) {
    Loading& loading = *reinterpret_cast<Loading*>(context);
    if (const std::string problem = ProblemOfName(String(type)); !problem.empty()) {
      loading.error = fmt::format("type {}", problem);
      return 1;
    }
    loading.handlers.emplace_back(String(type), std::move(handler));
    return 0;
  }
};

}  // namespace

absl::Status LoadPlugin(const std::string& path, const std::string& options_json, HandlerOptions handler_options,
                        Worker* worker) {
  auto wrong = [&](const std::string& what) {
    return absl::InvalidArgumentError(fmt::format("plug-in {}: {}", path, what));
  };
  void* const library = dlopen(path.c_str(), RTLD_NOW | RTLD_LOCAL);
  if (library == nullptr) return wrong(dlerror());
  const auto init = reinterpret_cast<penstock_plugin_init_function>(dlsym(library, PENSTOCK_PLUGIN_INIT_SYMBOL));
  if (init == nullptr) return wrong("it does not define penstock_plugin_init; see worker/plugin.h");
  Loading loading;
  penstock_host host = {};
  host.struct_size = sizeof(host);
  host.abi_version = PENSTOCK_PLUGIN_ABI_VERSION;
  host.context = reinterpret_cast<penstock_host_context*>(&loading);
  host.host_version = Text(kVersion);
  host.options_json = Text(options_json);
  host.register_handler = [](penstock_host_context* context, penstock_text type, penstock_handler handler,
                             void* user_data) {
    const auto run = [=](TaskContext& task, std::string_view payload) {
      Call call(task, payload);
      handler(user_data, call.task(), call.functions());
      return call.End();
    };
    return Loading::Add(context, type, [=](const std::string& name, HandlerOptions options, Worker* to) {
      to->RegisterRaw(name, run, options);
    });
  };
  host.register_batch_handler = [](penstock_host_context* context, penstock_text type, penstock_batch_handler handler,
                                   void* user_data, uint32_t max_size, double max_wait_seconds) {
    const auto run = [=](std::span<const RawBatchTask> tasks) { return RunPluginBatch(handler, user_data, tasks); };
    return Loading::Add(context, type, [=](const std::string& name, HandlerOptions options, Worker* to) {
      to->RegisterRawBatch(name, run,
                           {.max_size = static_cast<int>(std::min<uint32_t>(max_size, 1'000'000)),
                            .max_wait = Seconds(max_wait_seconds),
                            .max_concurrency = options.max_concurrency});
    });
  };
  host.set_error = [](penstock_host_context* context, penstock_text message) {
    reinterpret_cast<Loading*>(context)->error = String(message);
  };
  host.log = [](penstock_host_context*, penstock_text line) { LogFor("plugin").info("{}", String(line)); };
  penstock_plugin plugin = {};
  plugin.struct_size = sizeof(plugin);
  const int result = init(&host, &plugin);
  if (plugin.abi_version != PENSTOCK_PLUGIN_ABI_VERSION) {
    return wrong(fmt::format("it uses ABI version {}, but this worker uses version {}", plugin.abi_version,
                             PENSTOCK_PLUGIN_ABI_VERSION));
  }
  if (result != 0)
    return wrong(loading.error.empty() ? "initialization failed without an error message" : loading.error);
  if (loading.handlers.empty()) return wrong("it registered no handler");
  for (const auto& [type, register_handler] : loading.handlers) {
    register_handler(type, handler_options, worker);
    LogFor("plugin").info("loaded plugin={} version={} type={}", String(plugin.name), String(plugin.version), type);
  }
  return absl::OkStatus();
}

}  // namespace penstock
