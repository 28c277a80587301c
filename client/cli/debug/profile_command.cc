#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/debug/http_get.h"
#include "common/http/listen_address.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"

namespace penstock::cli {
namespace debug {
namespace {

enum class ProfileKind { kCpu, kHeap };

struct ProfileArguments {
  ProfileKind kind = ProfileKind::kCpu;
  std::optional<std::string> address;
  std::optional<absl::Duration> duration;
  std::string file;
};

constexpr std::string_view kAddressAdvice = "set --address to a broker's http.address or a worker's health_address";

// With any other endpoint than one broker on the default port, a guess could profile the wrong process.
absl::StatusOr<std::string> DefaultAddress(const std::string& endpoint) {
  if (!endpoint.ends_with(":7420") || !ParseListenAddress(endpoint).ok()) {
    return absl::InvalidArgumentError(fmt::format("the metrics port of {} is unknown; {}", endpoint, kAddressAdvice));
  }
  return endpoint.substr(0, endpoint.rfind(':')) + ":7421";
}

// Zero for a heap profile.
absl::StatusOr<absl::Duration> RecordingTime(const ProfileArguments& arguments) {
  if (arguments.kind == ProfileKind::kHeap) {
    if (arguments.duration)
      return absl::InvalidArgumentError("--duration: a heap profile is a snapshot; omit this option");
    return absl::ZeroDuration();
  }
  const absl::Duration duration = arguments.duration.value_or(absl::Seconds(30));
  if (duration > absl::Minutes(10) || duration != absl::Trunc(duration, absl::Seconds(1))) {
    return absl::InvalidArgumentError("--duration: expected whole seconds from 1s to 10m");
  }
  return duration;
}

absl::Status WriteError(const std::string& file, int error) {
  return absl::UnknownError(fmt::format("cannot write {}: {}; choose another --file", file, std::strerror(error)));
}

// Fails before the recording starts, and leaves an existing file intact.
absl::Status CheckDestination(const Console& console, const std::string& file) {
  if (file == "-") {
    if (!console.out_is_terminal) return absl::OkStatus();
    return absl::InvalidArgumentError("--file: a profile is binary; redirect standard output, or name a file");
  }
  if (access((file + "/").c_str(), F_OK) == 0) return WriteError(file, EISDIR);
  const std::filesystem::path directory = std::filesystem::path(file).parent_path() / ".";
  const bool writable = access(file.c_str(), W_OK) == 0 || (errno == ENOENT && access(directory.c_str(), W_OK) == 0);
  return writable ? absl::OkStatus() : WriteError(file, errno);
}

absl::StatusOr<std::string> ProfileFrom(const absl::StatusOr<HttpResponse>& response) {
  if (!response.ok()) {
    return absl::Status(response.status().code(),
                        fmt::format("{}; {}", ToStd(response.status().message()), kAddressAdvice));
  }
  const auto& [status, body] = *response;
  constexpr std::string_view kGzipMagic = "\x1f\x8b";
  if (status == 200 && body.starts_with(kGzipMagic)) return body;
  const std::string line = body.substr(0, std::min<size_t>(body.find('\n'), 200));
  if (status == 503) return absl::UnavailableError(line);
  if (status == 501 || line.starts_with("404: profiling")) return absl::FailedPreconditionError(line);
  if (status >= 500) return absl::UnknownError(line);
  return absl::NotFoundError(
      fmt::format("this port or release serves no profiles (HTTP {}); {}", status, kAddressAdvice));
}

absl::Status SaveProfile(CommandContext& context, const ProfileArguments& arguments) {
  const bool cpu = arguments.kind == ProfileKind::kCpu;
  const std::string kind = cpu ? "cpu" : "heap";
  const std::string file = arguments.file.empty() ? kind + ".pb.gz" : arguments.file;
  ASSIGN_OR_RETURN(const absl::Duration duration, RecordingTime(arguments));
  ASSIGN_OR_RETURN(const std::string address,
                   arguments.address ? *arguments.address : DefaultAddress(context.globals.endpoint));
  RETURN_IF_ERROR(CheckDestination(context.console, file));

  ProgressLine progress(context.console);
  if (cpu) progress.Draw(fmt::format("profiling {} for {}", address, penstock::FormatDuration(duration)));
  const std::string target =
      cpu ? fmt::format("/debug/pprof/profile?seconds={}", absl::ToInt64Seconds(duration)) : "/debug/pprof/heap";
  const auto profile =
      ProfileFrom(HttpGet(address, target, context.globals.timeout.value_or(absl::Seconds(10)), duration));
  progress.Clear();
  RETURN_IF_ERROR(Annotate(profile.status(), "cannot profile " + address));

  if (file == "-") {
    context.console.out << *profile;
    return absl::OkStatus();
  }
  std::ofstream out(file, std::ios::binary);
  out << *profile;
  out.close();
  if (!out) return WriteError(file, errno);
  const nlohmann::json saved = {{"kind", kind}, {"address", address}, {"file", file}, {"bytes", profile->size()}};
  return PrintObject(context, saved.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), file, [&] {
    return fmt::format("saved the {} profile of {} to {}\n", cpu ? "CPU" : "heap", address, file);
  });
}

}  // namespace
}  // namespace debug

void AddDebugCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("debug", "Profile a broker or worker", "penstock debug profile cpu");
  auto [profile, asked] = group.Add("profile", "Save a CPU or heap profile in pprof format",
                                    "penstock debug profile cpu --duration 10s\n"
                                    "penstock debug profile heap --address worker7:7424 --file worker.pb.gz",
                                    debug::SaveProfile);
  AddWord(profile, "KIND", "cpu|heap", &asked.kind, "Profile CPU time (cpu) or memory in use (heap)")
      ->default_str("cpu");
  AddText(profile, "--address", &asked.address, "HOST:PORT",
          "Profile the broker with this http.address, or the worker with this health_address. Required unless the "
          "broker uses the default ports");
  AddDuration(profile, "--duration", &asked.duration, "Record CPU samples for this long", absl::Seconds(1))
      ->default_str("30s");
  AddText(profile, "--file", &asked.file, "FILE", "Write to this file, or to standard output with -")
      ->default_str("KIND.pb.gz");
}

}  // namespace penstock::cli
