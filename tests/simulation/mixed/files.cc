#include "tests/simulation/mixed/files.h"

#include <memory>
#include <utility>

#include "broker/core/files/records.h"
#include "broker/core/files/specs.h"
#include "fmt/format.h"
#include "tests/simulation/mixed/specs.h"

namespace penstock::broker::mixed {
namespace {

std::string ContentOfFile(const v1::TaskFile& file) {
  std::string content;
  while (content.size() < file.size()) content += file.file_id() + "-";
  content.resize(file.size());
  return content;
}

std::string NameOfOutput(const std::string& step, const std::string& result) { return step + " " + result; }

void CheckContent(Context& context, const StoreReader& store, TaskId task, const v1::TaskFile& file) {
  std::string content;
  const absl::Status status =
      files::ReadContent(store, Keys(context.world.config().core.partition), file.file_id(), 0, file.size(), &content);
  context.Expect(status.ok() && content == ContentOfFile(file), "files", task, "it has an incomplete " + file.name());
}

void CheckOutputFiles(Context& context, const StoreReader& store, TaskId id, const CensusTask& task) {
  const Keys keys(context.world.config().core.partition);
  const auto outputs = files::ListReferences(store, keys.FileReference(id, files::kOutputKind, ""));
  if (!outputs.ok()) return context.Expect(false, "files", id, outputs.status().ToString());
  const Ledger& ledger = context.ledger;
  const auto found = ledger.output_files.find(id);
  std::set<std::string> missing = found == ledger.output_files.end() ? std::set<std::string>() : found->second;
  for (const files::StoredReference& output : *outputs) {
    const std::string& name = output.record.name();
    CheckContent(context, store, id, files::ToTaskFile(output.record));
    context.Count("file published");
    missing.erase(name);
    // The completion of a graph or a callback has no run of its own.
    if (!ledger.results.contains(id) || !name.starts_with(' ') || name == NameOfOutput("", task.result)) continue;
    context.Expect(ledger.checkpointed_files.contains(name), "files", id, "another attempt has published" + name);
  }
  context.Expect(missing.empty(), "files", id, "an attached file was not published");
}

}  // namespace

void UploadRandomFile(Context& context, files::UploadCommand command, const std::string& name, const Uploaded& done) {
  const CoreOptions& options = context.world.config().core;
  const uint64_t number = context.world.NextNumber();
  const bool has_two_parts = options.quota_inputs == nullptr && context.random.OneIn(10);
  v1::TaskFile file;
  file.set_name(name);
  file.set_file_id(fmt::format("{:012}", number));
  file.set_sha256(fmt::format("{:064x}", number));  // the broker does not verify it
  file.set_size((has_two_parts ? files::kChunkBytes : 0) + context.random.Below(200));
  command.file_id = file.file_id();
  command.keep_for = 20 * kSecond;
  command.chunks = files::SealChunks(Keys(options.partition), file.file_id(), 0, ContentOfFile(file));
  files::UploadCommand last = command;
  last.sha256 = file.sha256();
  const auto finish = [file, done](const Reply& reply) {
    done(reply.status.ok() ? std::optional(file) : std::nullopt);
  };
  // Only later requests can be repeated, because the API gives each first one a new ID.
  if (!has_two_parts) {
    last.is_first = true;
    return context.Call(last, finish);
  }
  command.is_first = true;
  command.chunks.resize(1);
  last.chunks.erase(last.chunks.begin());
  last.first_chunk = 1;
  context.Call(command, [&context, last, finish](const Reply& reply) {
    if (!reply.status.ok()) return finish(reply);
    if (context.Misbehaves(5)) context.Call(files::AbortCommand{Ticket(), last.queue, last.file_id});
    context.CallUntilAnswered(last, finish);
  });
}

void RunFiles::Attach(const std::string& queue, const std::string& step, const std::string& own_result,
                      const std::function<void()>& done) {
  if (task_.value() / 3 % 4 != 0 || queue == kEvents) return done();
  const auto attach = [this, step, done](const std::optional<v1::TaskFile>& file) {
    if (!file) return done();
    const files::AttachCommand command{Ticket(), task_, token_, std::make_shared<const v1::TaskFile>(*file), step};
    context_.CallUntilAnswered(command, [this, name = file->name(), done](const Reply& reply) {
      if (reply.status.ok()) context_.ledger.attached_files.insert(name);
      done();
    });
  };
  UploadRandomFile(context_, {.ticket = {}, .queue = queue, .task = task_, .token = token_},
                   NameOfOutput(step, own_result), attach);
}

void RunFiles::SawStep(const v1::Step& step) {
  if (step.kind() != v1::STEP_KIND_RUN || step.state() != v1::STEP_STATE_COMPLETED) return;
  const std::string name = NameOfOutput(step.name(), step.result().data());
  if (context_.ledger.attached_files.contains(name)) expected_.insert(name);
}

void RunFiles::SendsCheckpoint(const std::string& own_result) {
  context_.ledger.checkpointed_files.insert(NameOfOutput("", own_result));
}

void RunFiles::Completed(const std::string& own_result) {
  const std::string name = NameOfOutput("", own_result);
  if (context_.ledger.attached_files.contains(name)) expected_.insert(name);
  if (!expected_.empty()) context_.ledger.output_files[task_] = expected_;
}

void CheckFiles(Context& context, const Census& census, const StoreReader& store) {
  for (const auto& [id, task] : census.tasks) {
    for (const v1::TaskFile* input : files::AllFiles(task.spec)) {
      CheckContent(context, store, id, *input);
      context.Count(task.spec.has_parent() ? "file passed to a child" : "input file stored");
    }
    if (task.state == State::kCompleted && (task.record.has_files() || context.ledger.output_files.contains(id))) {
      CheckOutputFiles(context, store, id, task);
    }
  }
}

}  // namespace penstock::broker::mixed
