#ifndef PENSTOCK_CLIENT_CLI_TASK_FIELDS_H_
#define PENSTOCK_CLIENT_CLI_TASK_FIELDS_H_

// The options that say what a task is, described once for all commands that have them.

#include <optional>
#include <string>
#include <vector>

#include "CLI/CLI.hpp"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/cli/context.h"
#include "client/cli/output.h"
#include "client/trace_context.h"
#include "google/protobuf/util/field_mask_util.h"
#include "penstock/v1/task.pb.h"

namespace penstock::cli {

// The most that any broker takes of a task's payload, and the end of an error about more.
inline constexpr size_t kPayloadMax = 16 << 20;
inline constexpr char kOverPayloadMax[] = ", the most that limits.payload can allow";

struct TaskArguments {
  v1::TaskSpec spec;
  google::protobuf::FieldMask given;  // the fields of `spec` that options have set
  std::string file;                   // instead of the payload
  std::vector<std::string> cleared;   // paths

  bool Has(const char* field) const { return google::protobuf::util::FieldMaskUtil::IsPathInFieldMask(field, given); }
  bool HasPayload() const { return Has("payload") || !file.empty(); }
};

// Whose fields the options set: help says what counts without them, or what 0 means.
enum class FieldsOf { kNewTask, kTask, kQueue };

// The payload: an argument of a new task, otherwise an option; or a file.
void AddPayloadFields(CLI::App& command, FieldsOf of, TaskArguments* out);
// When it runs, and until when. `expire_in`: of --expire-in, or null.
void AddTimeFields(CLI::App& command, FieldsOf of, TaskArguments* out, std::optional<absl::Duration>* expire_in);
absl::Status CheckStart(const TaskArguments& arguments);
// All others but queue and type, which each command has in its own way.
void AddTaskFields(CLI::App& command, FieldsOf of, TaskArguments* out);
// Those that apply to a graph, which no worker runs.
void AddGraphFields(CLI::App& command, TaskArguments* out);
// The result cache, which only a direct enqueue can use.
void AddCacheFields(CLI::App& command, TaskArguments* out);
// Those of them that are about retries, for a message with a `retry_policy`.
void AddRetryFields(CLI::App& command, FieldsOf of, google::protobuf::Message* message,
                    google::protobuf::FieldMask* given);

// The trace that this program belongs to, where traced programs and penstock-worker say it.
TraceContext TraceOfEnvironment();

// Adds the lines of `task get` for the options that need no words of their own: texts, counts, durations, yes or no.
void ShowTaskFields(const v1::TaskSpec& spec, Facts* out);

// Puts what a file has, or standard input (-), into `payload`; nothing without a name.
absl::Status ReadPayload(CommandContext& context, const std::string& file, std::string* payload);

// Replaces the `given` fields of `out` with those of `from`.
void Overlay(const v1::TaskSpec& from, const google::protobuf::FieldMask& given, v1::TaskSpec* out);

// The option --clear of an update.
CLI::Option* AddClearOption(CLI::App& command, TaskArguments* out);
// The paths of all options and of --clear, each once. InvalidArgument if they both clear a map and add to it.
absl::StatusOr<google::protobuf::FieldMask> UpdateMaskOf(const TaskArguments& arguments);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_TASK_FIELDS_H_
