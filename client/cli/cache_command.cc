#include <string>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/task_fields.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

absl::Status GetCacheEntry(CommandContext& context, const v1::GetCachedResultRequest& request) {
  ASSIGN_OR_RETURN(const v1::GetCachedResultResponse response, Call(context, &TaskStub::GetCachedResult, request));
  const v1::CachedResult& cached = response.cached();
  return PrintMessage(context, cached, cached.task_id(), [&] {
    return fmt::format("task {0} completed {1} ago; see penstock task result {0}\n", cached.task_id(),
                       penstock::FormatDuration(FromProto(cached.age())));
  });
}

struct InvalidateArguments : TaskArguments {
  std::string key;
  bool all = false;
};

absl::Status InvalidateCacheEntries(CommandContext& context, const InvalidateArguments& arguments) {
  const bool by_key = !arguments.key.empty();
  const bool by_task = !arguments.spec.type().empty();
  if (by_key + by_task + arguments.all != 1)
    return absl::InvalidArgumentError("use exactly one of KEY, --type and --all");
  v1::InvalidateCacheRequest request;
  request.set_queue(arguments.spec.queue());
  if (by_key) request.set_key(arguments.key);
  if (arguments.all) request.set_all(true);
  if (by_task) {
    *request.mutable_task() = arguments.spec;
    RETURN_IF_ERROR(ReadPayload(context, arguments.file, request.mutable_task()->mutable_payload()));
  }
  ASSIGN_OR_RETURN(const v1::InvalidateCacheResponse response, Call(context, &TaskStub::InvalidateCache, request));
  if (arguments.all && !response.found())
    return absl::NotFoundError(fmt::format("queue {} not found", request.queue()));
  return PrintMessage(context, response, request.queue(), [&]() -> std::string {
    if (arguments.all) return fmt::format("invalidated all cached results of queue {}\n", request.queue());
    return response.found() ? "invalidated\n" : "nothing was cached for this key\n";
  });
}

}  // namespace

void AddCacheCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("cache", "Inspect and invalidate cached results",
                    "penstock cache get reports sales-2027\npenstock cache invalidate reports sales-2027");
  auto [get, request] = group.Add("get", "Show the task and the age of a cached result",
                                  "penstock cache get reports sales-2027", GetCacheEntry);
  AddField(get, &request, "QUEUE", "queue", "Queue name")->required();
  AddField(get, &request, "KEY", "key", "Cache key")->required();

  auto [invalidate, arguments] =
      group.Add("invalidate", "Remove cached results; tasks in flight still run, but are not cached",
                "penstock cache invalidate reports sales-2027\n"
                "penstock cache invalidate reports --type report.make --payload 2027\n"
                "penstock cache invalidate reports --all",
                InvalidateCacheEntries);
  AddField(invalidate, &arguments.spec, "QUEUE", "queue", "Queue name")->required();
  AddText(invalidate, "KEY", &arguments.key, "KEY", "Cache key");
  invalidate.add_flag("--all", arguments.all, "Invalidate every key of the queue");
  CLI::Option* type =
      AddField(invalidate, &arguments.spec, "--type TYPE", "type", "Invalidate the default key of a task of this type");
  AddField(invalidate, &arguments.spec, "--group GROUP", "group", "Set that task's group")->needs(type);
  CLI::Option* payload =
      AddField(invalidate, &arguments.spec, "--payload PAYLOAD", "payload", "Set that task's payload")->needs(type);
  AddText(invalidate, "--file", &arguments.file, "FILE", "Read the payload from this file; use - for standard input")
      ->needs(type)
      ->excludes(payload);
}

}  // namespace penstock::cli
