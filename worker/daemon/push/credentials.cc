#include "worker/daemon/push/credentials.h"

#include <sys/wait.h>

#include <cstring>

#include "absl/strings/ascii.h"
#include "common/clock.h"
#include "common/input.h"
#include "common/status.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"
#include "worker/daemon/environment.h"
#include "worker/daemon/program.h"
#include "worker/daemon/push/headers.h"

namespace penstock::push {
namespace {

constexpr size_t kTokenBytesMax = 16 << 10;
constexpr absl::Duration kCancelCheckInterval = absl::Milliseconds(50);
constexpr absl::Duration kTokenCommandTimeout = absl::Seconds(30);
// So that the slots that waited for a failing command do not each run it again.
constexpr absl::Duration kTokenErrorTtl = absl::Seconds(1);

// The format of the AWS CLI's credential_process.
absl::StatusOr<Credentials> ParseAwsCredentials(const std::string& text) {
  const nlohmann::json json = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  const auto field = [&json](const char* name) {
    const auto found = json.find(name);
    return found != json.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  Credentials credentials = {field("SessionToken"), field("AccessKeyId"), field("SecretAccessKey")};
  if (credentials.aws_key_id.empty() || credentials.aws_secret.empty() ||
      !IsHeaderValue(credentials.aws_key_id + credentials.token)) {
    return absl::InvalidArgumentError("AWS credentials must be JSON with AccessKeyId and SecretAccessKey");
  }
  return credentials;
}

absl::StatusOr<Credentials> ParseCredentials(const Options& options, const std::string& text) {
  if (!options.aws_region.empty()) return ParseAwsCredentials(text);
  const std::string token(absl::StripAsciiWhitespace(text));
  if (token.empty() || !IsHeaderValue(token)) return absl::InvalidArgumentError("the token must be one nonempty line");
  return Credentials{token, "", ""};
}

absl::StatusOr<Credentials> RunTokenCommand(const Options& options, const std::stop_token& stop) {
  ProgramStart start;
  start.command = options.token_command;
  for (const auto& [name, value] : ConfiguredVariables(CommandOptions()))
    start.environment.push_back(fmt::format("{}={}", name, value));
  Program program;
  RETURN_IF_ERROR(program.Start(start));
  const absl::Duration deadline = ElapsedNow() + kTokenCommandTimeout;
  std::string_view input;
  std::string output;
  const Program::Take keep = [&output](std::string_view text) { output += text; };
  const Program::Take discard = [](std::string_view) {};  // standard error may contain secrets
  while (program.Turn(kCancelCheckInterval, &input, keep, discard) && output.size() <= kTokenBytesMax) {
    if (stop.stop_requested()) return absl::CancelledError("the run was cancelled");
    if (ElapsedNow() >= deadline) return absl::DeadlineExceededError("token_command did not end within 30s");
  }
  if (output.size() > kTokenBytesMax) return absl::OutOfRangeError("token_command printed more than 16 KiB");
  if (program.end().failure != ProgramEnd::Failure::kNone) {
    return absl::UnavailableError(fmt::format("cannot run token_command: {}", strerror(program.end().error)));
  }
  if (const int status = program.end().wait_status; status != 0) {
    return absl::UnavailableError(fmt::format("token_command failed with {} {}; run it as the worker's user to see why",
                                              WIFEXITED(status) ? "exit code" : "signal",
                                              WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status)));
  }
  return ParseCredentials(options, output);
}

}  // namespace

absl::StatusOr<Credentials> CredentialSource::Get(const std::stop_token& stop) {
  if (!options_.has_token()) return Credentials();
  if (!options_.token_file.empty()) {
    const absl::StatusOr<std::string> text = ReadFile(options_.token_file, kTokenBytesMax);
    // Omits the path, which could be a pasted token.
    if (!text.ok()) return Annotate(text.status(), "cannot read token_file");
    return ParseCredentials(options_, *text);
  }
  {
    MutexLock lock(mu_);
    while (refreshing_) {
      if (stop.stop_requested()) return absl::CancelledError("the run was cancelled");
      refreshed_.WaitFor(mu_, kCancelCheckInterval);
    }
    if (ElapsedNow() < expiry_) return cached_;
    refreshing_ = true;
  }
  absl::StatusOr<Credentials> fresh = RunTokenCommand(options_, stop);
  MutexLock lock(mu_);
  refreshing_ = false;
  refreshed_.SignalAll();
  if (absl::IsCancelled(fresh.status())) return fresh;
  cached_ = fresh;
  expiry_ = ElapsedNow() + (fresh.ok() ? options_.token_ttl : kTokenErrorTtl);
  return fresh;
}

void CredentialSource::OnRejected(const Credentials& credentials) {
  MutexLock lock(mu_);
  if (cached_.ok() && *cached_ == credentials) expiry_ = absl::ZeroDuration();
}

}  // namespace penstock::push
