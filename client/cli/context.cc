#include "client/cli/context.h"

#include <algorithm>
#include <cstdlib>

#include "client/cli/connection.h"
#include "client/cli/exit_code.h"
#include "common/clock.h"
#include "common/input.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ostream.h"

namespace penstock::cli {
namespace {

constexpr absl::Duration kCallTimeout = absl::Seconds(10);

bool IsSet(const char* variable) {
  const char* value = std::getenv(variable);
  return value != nullptr && *value != '\0';
}

}  // namespace

CommandContext::CommandContext(Console& c) : console(c) {}
CommandContext::~CommandContext() = default;

ClientOptions CommandContext::MakeClientOptions() const {
  ClientOptions options;
  options.close_timeout = absl::ZeroDuration();  // commands wait for their own enqueues
  options.broker = globals.endpoint;
  options.timeout = globals.timeout.value_or(kCallTimeout);
  options.ca_file = globals.tls_ca;
  options.cert_file = globals.tls_cert;
  options.key_file = globals.tls_key;
  options.server_name = globals.tls_server_name;
  // The flags already include the environment.
  if (globals.tls || !(globals.tls_ca + globals.tls_cert + globals.tls_server_name).empty()) {
    options.tls = true;
  } else {
    // A flag that clears a variable chooses plaintext.
    for (const char* name : {"PENSTOCK_TLS_CA", "PENSTOCK_TLS_CERT", "PENSTOCK_TLS_SERVER_NAME"}) {
      if (const char* value = std::getenv(name); value != nullptr && *value != '\0') options.tls = false;
    }
  }
  options.token_file = globals.token_file;
  return options;
}

absl::StatusOr<Connection*> CommandContext::Broker() {
  if (connection_ == nullptr) {
    ASSIGN_OR_RETURN(connection_, Connection::Open(MakeClientOptions(), broker_version));
  }
  return connection_.get();
}

absl::Duration CommandContext::WaitDeadline() const {
  return globals.timeout ? ElapsedNow() + *globals.timeout : absl::InfiniteDuration();
}

bool CommandContext::Color() const {
  if (globals.color != ColorMode::kAuto) return globals.color == ColorMode::kAlways;
  const char* term = std::getenv("TERM");
  return console.out_is_terminal && !IsSet("NO_COLOR") && (term == nullptr || std::string_view(term) != "dumb");
}

TableOptions CommandContext::MakeTableOptions() const {
  return {.columns = ColumnsOf(console), .color = Color(), .headers = !globals.no_headers};
}

void CommandContext::Note(std::string_view text) {
  console.out.flush();
  fmt::print(console.err, "{}\n", text);
  console.err.flush();
}

void CommandContext::Error(const absl::Status& status) {
  Note(fmt::format("penstock: {}", Printable(error_text(status), /*lines=*/true)));
}

absl::Status CommandContext::Confirm(bool yes, std::string_view what, std::string_view name) {
  Note(what);
  if (yes) return absl::OkStatus();
  if (!console.in_is_terminal || !console.err_is_terminal) {
    return absl::InvalidArgumentError("nothing was changed; add --yes to confirm");
  }
  fmt::print(console.err, "Type {} to confirm: ", name);
  console.err.flush();
  constexpr size_t kTypedMax = 4 << 10;
  LineReader lines(console.in, kTypedMax);
  ASSIGN_OR_RETURN(const std::optional<std::string_view> typed, lines.Next());
  if (typed != name)
    return absl::CancelledError(fmt::format("nothing was changed: the confirmation did not match {}", name));
  return absl::OkStatus();
}

absl::StatusOr<int> CommandContext::ForEach(const std::vector<std::string>& names,
                                            const std::function<absl::Status(const std::string&)>& one) {
  RETURN_IF_ERROR(Broker().status());
  std::vector<int> codes;
  for (const std::string& name : names) {
    const absl::Status status = one(name);
    if (!status.ok()) Error(names.size() == 1 ? status : Annotate(status, name));
    codes.push_back(ExitCodeOf(status));
    // The others would only fail the same way, each after its timeout.
    if (codes.back() == kExitUnavailable) break;
  }
  return CombineExitCodes(codes);
}

int CombineExitCodes(const std::vector<int>& codes) {
  if (codes.empty() || std::all_of(codes.begin(), codes.end(), [&](int code) { return code == codes[0]; })) {
    return codes.empty() ? kExitOk : codes[0];
  }
  return std::find(codes.begin(), codes.end(), kExitOk) == codes.end() ? kExitFailed : kExitPartial;
}

}  // namespace penstock::cli
