// status and limits: what the broker says of itself.

#include "absl/time/clock.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/status_screen.h"

namespace penstock::cli {
namespace {

struct StatusArguments {
  std::optional<absl::Duration> watch;
  v1::GetStatusRequest request;
};

absl::StatusOr<int> ShowStatus(CommandContext& context, const v1::GetStatusRequest& request, bool redraw) {
  ASSIGN_OR_RETURN(const v1::GetStatusResponse status, Call(context, &AdminStub::GetStatus, request));
  RETURN_IF_ERROR(PrintMessage(context, status, "", [&] {
    const TableOptions table = context.MakeTableOptions();
    const std::string screen = RenderStatus(status, {.endpoint = context.globals.endpoint,
                                                     .now = context.Now(),
                                                     .columns = table.columns,
                                                     .color = table.color,
                                                     .headers = table.headers});
    // From the top of the terminal, clearing what an earlier screen left.
    return redraw ? "\x1b[H\x1b[2J" + screen : screen;
  }));
  return HasProblems(status) ? kExitFailed : kExitOk;
}

// With --watch until it is interrupted: a broker that restarts is waited for.
absl::StatusOr<int> RunStatus(CommandContext& context, const StatusArguments& arguments) {
  if (!arguments.watch) return ShowStatus(context, arguments.request, false);
  const bool redraw = context.console.out_is_terminal && context.globals.format == Format::kTable;
  for (bool first = true;; first = false) {
    if (!first && !redraw && context.globals.format == Format::kTable) context.console.out << "\n";
    const absl::StatusOr<int> shown = ShowStatus(context, arguments.request, redraw);
    if (!shown.ok()) {
      if (ExitCodeOf(shown.status()) != kExitUnavailable) return shown;
      context.Error(shown.status());
    }
    if (!context.console.out) return kExitFailed;
    absl::SleepFor(*arguments.watch);
  }
}

absl::Status ShowLimits(CommandContext& context, const v1::GetLimitsRequest& request) {
  ASSIGN_OR_RETURN(const v1::GetLimitsResponse response, Call(context, &AdminStub::GetLimits, request));
  ListPrinter list(context, "limits");
  for (const v1::Limit& limit : response.limits()) {
    const bool changed = limit.value() != limit.default_value();
    list.Add(limit, {{{.title = "OPTION"}, limit.option()},
                     {{.title = "VALUE"}, {limit.value(), changed ? Style::kBold : Style::kPlain}},
                     {{.title = "DEFAULT"}, {limit.default_value(), Style::kDim}},
                     {{.title = "DESCRIPTION", .shrink_to = 20}, limit.description()}});
  }
  list.Finish();
  return absl::OkStatus();
}

}  // namespace

void AddStatusCommand(const CommandGroup& root) {
  auto [status, arguments] = root.Add("status", "Show problems, queues and workers; exit with 1 if there is a problem",
                                      "penstock status\n"
                                      "penstock status --watch          # refresh every 2 seconds\n"
                                      "penstock status -o json | jq .findings",
                                      RunStatus);
  AddDuration(status, "--watch", &arguments.watch, "Refresh every 2 seconds, or at the given interval",
              absl::Milliseconds(10))
      ->expected(0, 1)
      ->default_str("2s");
  arguments.request.set_max_queues(20);
  arguments.request.set_max_workers(20);
  AddField(status, &arguments.request, "--max-queues NUMBER", "max_queues",
           "Show at most this many queues, starting with those that have problems", 1, 1'000)
      ->default_str("20");
  AddField(status, &arguments.request, "--max-workers NUMBER", "max_workers", "Show at most this many workers", 1,
           1'000)
      ->default_str("20");
}

void AddLimitsCommand(const CommandGroup& root) {
  root.Add("limits", "Show the broker's limits and their descriptions", "penstock limits", ShowLimits);
}

}  // namespace penstock::cli
