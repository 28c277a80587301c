#include "client/cli/files/attach.h"

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "client/cli/calls.h"
#include "client/cli/files/deferred_signals.h"
#include "client/files/local.h"
#include "client/files/spec.h"
#include "client/files/uploads.h"
#include "common/status.h"

namespace penstock::cli {
namespace {

FileSource StandardInputSource(int fd) {
  return FileSource::Reader([fd](char* buffer, size_t size) -> absl::StatusOr<size_t> {
    while (true) {
      RETURN_IF_ERROR(DeferredSignals::Check());
      constexpr int kCheckEveryMillis = 100;
      pollfd input{fd, POLLIN, 0};
      const int ready = poll(&input, 1, kCheckEveryMillis);
      if (ready == 0) continue;
      const ssize_t count = ready < 0 ? -1 : read(fd, buffer, size);
      if (count >= 0) return static_cast<size_t>(count);
      if (errno != EINTR) return absl::ErrnoToStatus(errno, "cannot read standard input");
    }
  });
}

// A path source that a signal ends. Its file is open only while it is read.
FileSource InterruptiblePath(const std::string& path) {
  struct State {
    FileSource source;
    std::optional<file_transfer::SourceReader> reader;
  };
  const auto state = std::make_shared<State>();
  state->source = FileSource::Path(path);
  const auto read_some = [state](char* buffer, size_t size) -> absl::StatusOr<size_t> {
    RETURN_IF_ERROR(DeferredSignals::Check());
    if (!state->reader) {
      RETURN_IF_ERROR(state->reader.emplace(state->source).Open());
    }
    ASSIGN_OR_RETURN(const size_t count, state->reader->ReadSome(buffer, size));
    if (count == 0) state->reader.reset();
    return count;
  };
  std::error_code irregular;
  const uint64_t bytes = std::filesystem::file_size(path, irregular);
  return FileSource::Reader(read_some, irregular ? 0 : bytes);
}

// Returns the name and the path. A value that is an existing path is never split.
std::pair<std::string, std::string> SplitAttachment(const std::string& value) {
  const size_t equals = value.find('=');
  if (equals < value.find('/') && access(value.c_str(), F_OK) != 0) {
    return {value.substr(0, equals), value.substr(equals + 1)};
  }
  return {value.substr(value.rfind('/') + 1), value};
}

}  // namespace

void AddAttachOption(CLI::App& command, std::vector<std::string>* out) {
  const auto add = [out](const std::string& value) { out->push_back(value); };
  AddTexts(command, "--attach", add, "FILE",
           "Upload an input file; NAME=FILE renames it, and NAME=- reads standard input (repeatable)");
}

absl::StatusOr<Attachments> ParseAttachments(const CommandContext& context, const std::vector<std::string>& values,
                                             const std::string& payload, bool stdin_taken) {
  const auto invalid = [](const std::string& problem) { return absl::InvalidArgumentError("--attach: " + problem); };
  Attachments files;
  bool payload_is_attached = false;
  for (const std::string& value : values) {
    if (value == "-") return invalid("standard input needs a name; use NAME=-");
    const auto [name, path] = SplitAttachment(value);
    if (path == "-" && std::exchange(stdin_taken, true)) return invalid("only one argument can read standard input");
    const FileSource source = path == "-" ? StandardInputSource(context.console.in) : InterruptiblePath(path);
    payload_is_attached = payload_is_attached || payload == name || payload == path;
    const absl::Status readable = path == "-" ? absl::OkStatus() : file_transfer::CheckReadable(FileSource::Path(path));
    if (!readable.ok()) return invalid(std::string(readable.message()));
    RETURN_IF_ERROR(file_transfer::CheckSource("--attach", name, source));
    if (!files.emplace(name, source).second) {
      return invalid("two files have the name " + name + "; rename one with NAME=FILE");
    }
  }
  // The shell expands `--attach *.xml` to an attachment and a payload.
  std::error_code error;
  if (!files.empty() && !payload_is_attached && std::filesystem::is_regular_file(payload, error)) {
    return invalid("it takes one file, so the name " + payload +
                   " would be sent as text; repeat --attach for each file, or use --file to read the payload");
  }
  return files;
}

absl::StatusOr<v1::EnqueueResponse> EnqueueWithFiles(CommandContext& context, v1::EnqueueRequest* request,
                                                     Attachments files) {
  if (files.empty()) return Call(context, &TaskStub::Enqueue, *request);
  ASSIGN_OR_RETURN(const std::unique_ptr<Client> client, ConnectForTransfer(context));
  NewTask holder{request->task().queue(), "upload"};  // only its queue and files are used
  holder.options.files = std::move(files);
  file_transfer::Uploads uploads(*client);
  {
    const DeferredSignals signals;
    RETURN_IF_ERROR(uploads.Add(holder));
    // The signal may also have ended the writer of a pipe early.
    if (!DeferredSignals::Check().ok()) uploads.AbortFrom(0);
  }
  RETURN_IF_ERROR(file_transfer::FillFiles(holder.options.files, request->mutable_task()));
  absl::StatusOr<v1::EnqueueResponse> response = Call(context, &TaskStub::Enqueue, *request);
  uploads.AbortIfRejected(response.status());
  return response;
}

absl::StatusOr<std::unique_ptr<Client>> ConnectForTransfer(CommandContext& context) {
  RETURN_IF_ERROR(Call(context, &AdminStub::GetProtocol, v1::GetProtocolRequest()).status());
  return Client::Connect(context.MakeClientOptions());
}

}  // namespace penstock::cli
